// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// One node of hashicorp/memberlist with its LAN defaults, whose times are scaled to the given interval between probes.
// ../compare.py describes the arguments and the output.
package main

import (
	"bufio"
	"fmt"
	"io"
	"log"
	"math/rand"
	"os"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"
)

// lossy drops a share of the datagrams. TCP, on which memberlist repeats a failed probe, loses nothing.
type lossy struct {
	*memberlist.NetTransport
	loss        float64
	sent, bytes atomic.Uint64
}

func (t *lossy) WriteToAddress(b []byte, to memberlist.Address) (time.Time, error) {
	t.sent.Add(1)
	t.bytes.Add(uint64(len(b)))
	if rand.Float64() < t.loss {
		return time.Now(), nil
	}
	return t.NetTransport.WriteToAddress(b, to)
}

func (t *lossy) WriteTo(b []byte, to string) (time.Time, error) {
	return t.WriteToAddress(b, memberlist.Address{Addr: to})
}

type events struct{}

func (events) NotifyJoin(n *memberlist.Node)  { fmt.Println("up", n.Name) }
func (events) NotifyLeave(n *memberlist.Node) { fmt.Println("down", n.Name) }
func (events) NotifyUpdate(*memberlist.Node)  {}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func main() {
	if len(os.Args) != 5 {
		log.Fatal("usage: memberlist INTERVAL_MS NODE SEED_PORT LOSS")
	}
	quiet := log.New(io.Discard, "", 0)
	sockets := must(memberlist.NewNetTransport(&memberlist.NetTransportConfig{BindAddrs: []string{"127.0.0.1"}, Logger: quiet}))
	transport := &lossy{NetTransport: sockets, loss: must(strconv.ParseFloat(os.Args[4], 64))}

	config := memberlist.DefaultLANConfig()
	config.ProbeInterval = must(time.ParseDuration(os.Args[1] + "ms"))
	config.ProbeTimeout, config.GossipInterval = config.ProbeInterval/2, config.ProbeInterval/5
	config.Name = os.Args[2]
	config.AdvertiseAddr = "127.0.0.1"
	config.AdvertisePort = sockets.GetAutoBindPort()
	config.Transport = transport
	config.Events = events{}
	config.Logger = quiet
	list := must(memberlist.Create(config))
	if os.Args[3] != "0" {
		must(list.Join([]string{"127.0.0.1:" + os.Args[3]}))
	}
	fmt.Println("port", config.AdvertisePort)
	for in := bufio.NewScanner(os.Stdin); in.Scan(); {
		fmt.Println("bytes", transport.bytes.Load())
		fmt.Println("sent", transport.sent.Load())
	}
}
