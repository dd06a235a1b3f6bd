// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// Times the lookups of two Go rings for ../compare.py, which describes the loop and the output.
package main

import (
	"fmt"
	"log"
	"math/rand"
	"os"
	"strconv"
	"time"

	"github.com/buraksezer/consistent"
	"github.com/cespare/xxhash/v2"
	"github.com/golang/groupcache/consistenthash"
)

const keyCount, lookups = 1 << 16, 1 << 19

type member struct{ name string }

func (m *member) String() string { return m.name }

type hasher struct{}

func (hasher) Sum64(key []byte) uint64 { return xxhash.Sum64(key) }

var sum int

func measure(name string, find func(i int) int) {
	var dependent, overlapping time.Duration
	for range 2 { // The first round warms the caches.
		begin, at := time.Now(), 0
		for range lookups {
			at += 1 + find(at%keyCount)&1
		}
		dependent, begin = time.Since(begin), time.Now()
		for i := range lookups {
			at += find(i % keyCount)
		}
		overlapping = time.Since(begin)
		sum += at
	}
	fmt.Printf("%s %g %g\n", name, float64(dependent)/lookups, float64(overlapping)/lookups)
}

func main() {
	count, err := strconv.Atoi(os.Args[len(os.Args)-1])
	if err != nil {
		log.Fatal("usage: ring_go NODES")
	}
	bytes := make([]byte, 16*keyCount)
	rand.New(rand.NewSource(1)).Read(bytes)
	text := string(bytes)
	var names []string
	var members []consistent.Member
	for i := range count {
		names = append(names, fmt.Sprint("node-", i))
		members = append(members, &member{names[i]})
	}

	ring := consistenthash.New(100, func(key []byte) uint32 { return uint32(xxhash.Sum64(key)) })
	ring.Add(names...)
	measure("groupcache", func(i int) int {
		name := ring.Get(text[16*i : 16*i+16])
		return int(name[len(name)-1])
	})

	// This one looks keys up in a table of partitions. It gets as many as the others have points.
	table := consistent.New(members, consistent.Config{PartitionCount: 100 * count, ReplicationFactor: 20, Load: 1.25, Hasher: hasher{}})
	measure("buraksezer/consistent", func(i int) int {
		name := table.LocateKey(bytes[16*i : 16*i+16]).(*member).name
		return int(name[len(name)-1])
	})
}
