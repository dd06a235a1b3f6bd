// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// Package member reads the arguments and answers the orders that ../../members.py describes.
package member

import (
	"bufio"
	"fmt"
	"log"
	"os"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"
)

// The arguments of this process.
var (
	Self      = Must(strconv.Atoi(os.Args[1]))
	Directory = os.Args[2]
	Groups    = Must(strconv.Atoi(os.Args[3]))
	Command   = slices.Repeat([]byte{'v'}, Must(strconv.Atoi(os.Args[4])))
	Ports     = os.Args[5:8]
)

// SnapshotEvery counts the commands between two snapshots: 64 MiB of log, as in perdure. A log entry has about 40 bytes of header.
var SnapshotEvery = uint64((64 << 20) / (len(Command) + 40))

// Applied counts the commands that all groups of this process have applied.
var Applied atomic.Int64

func Address(id int) string { return "127.0.0.1:" + Ports[id-1] }

func Check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func Must[T any](value T, err error) T {
	Check(err)
	return value
}

// A Library runs this member of all groups. Pending stands for a command in flight.
type Library[Pending any] interface {
	Leader(group int) int // 0 if none is known.
	TakeOver(group int)
	Propose(group int) Pending
	Wait(Pending) error
}

// Serve answers orders until the input ends.
func Serve[Pending any](library Library[Pending]) {
	for input := bufio.NewReader(os.Stdin); ; {
		var order string
		if _, err := fmt.Fscan(input, &order); err != nil {
			return
		}
		if order == "run" {
			var inFlight, most int
			var seconds float64
			Must(fmt.Fscan(input, &inFlight, &seconds, &most))
			run(library, inFlight, time.Duration(seconds*1e9), most)
			continue
		}
		withLeader, led := 0, 0
		for group := range Groups {
			leader := library.Leader(group)
			if leader != 0 {
				withLeader++
			}
			if leader == Self {
				led++
			} else if leader != 0 && order == "lead" {
				library.TakeOver(group)
			}
		}
		fmt.Println(withLeader, led, Applied.Load())
	}
}

// One goroutine serves each group, because one for each command would cost the libraries time.
func run[Pending any](library Library[Pending], inFlight int, length time.Duration, most int) {
	var all sync.WaitGroup
	var ended, lastEnd atomic.Int64
	samples := make([][]time.Duration, Groups)
	pauses := make([]time.Duration, Groups)
	begin := time.Now()
	for group := range Groups {
		all.Go(func() {
			window := inFlight / Groups
			pending, since := make([]Pending, window), make([]time.Duration, window)
			given, done := 0, 0
			for now := time.Since(begin); ; done++ {
				for ; given-done < window && given < most/Groups && now < length; given++ {
					pending[given%window], since[given%window] = library.Propose(group), now
				}
				if done == given {
					break
				}
				Check(library.Wait(pending[done%window]))
				now = time.Since(begin)
				pauses[group] = max(pauses[group], now-time.Duration(lastEnd.Swap(int64(now))))
				if done%17 == 0 || inFlight <= 64 {
					samples[group] = append(samples[group], now-since[done%window])
				}
			}
			ended.Add(int64(done))
		})
	}
	all.Wait()
	took := time.Since(begin)
	latencies := slices.Concat(samples...)
	slices.Sort(latencies)
	fmt.Println(ended.Load(), took.Seconds(), latencies[len(latencies)/2].Seconds(), latencies[len(latencies)*99/100].Seconds(),
		slices.Max(pauses).Seconds())
}
