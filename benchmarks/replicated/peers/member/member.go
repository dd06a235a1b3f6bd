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

// A Reader is a Library that also has linearizable reads.
type Reader[Pending any] interface {
	Read(group int) Pending
}

// Serve answers orders until the input ends.
func Serve[Pending any](library Library[Pending]) {
	for input := bufio.NewReader(os.Stdin); ; {
		var order string
		if _, err := fmt.Fscan(input, &order); err != nil {
			return
		}
		if order == "run" || order == "mix" || order == "each" {
			var inFlight, most int
			var seconds float64
			Must(fmt.Fscan(input, &inFlight, &seconds, &most))
			start := func(group, _ int) Pending { return library.Propose(group) }
			callers := Groups // One goroutine for each command would cost the libraries time.
			if order != "run" {
				start = func(group, number int) Pending {
					if number%10 == 0 {
						return library.Propose(group)
					}
					return library.(Reader[Pending]).Read(group)
				}
				if order == "each" { // No read then waits for an earlier write of its goroutine.
					callers = inFlight
				}
			}
			run(start, library.Wait, callers, inFlight, time.Duration(seconds*1e9), most)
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

// Each caller is a goroutine that stays with one group, and waits for its calls in their order.
func run[Pending any](start func(group, number int) Pending, wait func(Pending) error, callers, inFlight int, length time.Duration, most int) {
	var all sync.WaitGroup
	var ended, lastEnd atomic.Int64
	samples := make([][]time.Duration, callers)
	pauses := make([]time.Duration, callers)
	begin := time.Now()
	for caller := range callers {
		all.Go(func() {
			window := inFlight / callers
			pending, since := make([]Pending, window), make([]time.Duration, window)
			given, done := 0, 0
			for now := time.Since(begin); ; done++ {
				for ; given-done < window && given < most/callers && now < length; given++ {
					pending[given%window], since[given%window] = start(caller%Groups, caller+given), now
				}
				if done == given {
					break
				}
				Check(wait(pending[done%window]))
				now = time.Since(begin)
				pauses[caller] = max(pauses[caller], now-time.Duration(lastEnd.Swap(int64(now))))
				if done%17 == 0 || inFlight <= 64 {
					samples[caller] = append(samples[caller], now-since[done%window])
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
