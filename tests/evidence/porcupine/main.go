// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// Judges the histories that tests/search/linearizability.cpp records, with Porcupine, and compares the verdicts.
//
// A file has perdure's verdict, then one line for each operation: "put" or "look", key, value, time of the call, time of the
// answer or -1, and the answer. A put stores its value and returns the one before. No two puts have the same value.
package main

import (
	"bufio"
	"fmt"
	"log"
	"math"
	"os"
	"time"

	"github.com/anishathalye/porcupine"
)

type request struct {
	put, answered bool
	key, value    uint64
}

var cells = porcupine.Model{
	Partition: func(all []porcupine.Operation) (parts [][]porcupine.Operation) {
		byKey := map[uint64][]porcupine.Operation{}
		for _, o := range all {
			key := o.Input.(request).key
			byKey[key] = append(byKey[key], o)
		}
		for _, part := range byKey {
			parts = append(parts, part)
		}
		return parts
	},
	Init: func() any { return uint64(0) },
	Step: func(state, input, output any) (bool, any) {
		r := input.(request)
		fits := !r.answered || output == state
		if r.put {
			return fits, r.value
		}
		return fits, state
	},
}

func read(path string) (verdict string, history []porcupine.Operation) {
	file, err := os.Open(path)
	if err != nil {
		log.Fatal(err)
	}
	defer file.Close()
	lines := bufio.NewScanner(file)
	lines.Scan()
	verdict = lines.Text()
	var all []porcupine.Operation
	seen := map[uint64]bool{}
	for lines.Scan() {
		var kind string
		var r request
		var called, ended int64
		var answer uint64
		if _, err := fmt.Sscan(lines.Text(), &kind, &r.key, &r.value, &called, &ended, &answer); err != nil {
			log.Fatalf("%s: %q: %v", path, lines.Text(), err)
		}
		r.put, r.answered = kind == "put", ended >= 0
		if r.answered {
			seen[answer] = true
		} else {
			ended = math.MaxInt64
		}
		all = append(all, porcupine.Operation{Input: r, Call: called, Output: answer, Return: ended})
	}
	// An operation without an answer whose value nobody saw can come last in any order. Without it the verdict is the same,
	// and Porcupine is exponentially faster.
	for _, o := range all {
		if r := o.Input.(request); r.answered || (r.put && seen[r.value]) {
			history = append(history, o)
		}
	}
	return verdict, history
}

func main() {
	names := map[porcupine.CheckResult]string{porcupine.Ok: "holds", porcupine.Illegal: "violated", porcupine.Unknown: "undecided"}
	agreed := map[string]int{}
	operations, undecided, differ := 0, 0, 0
	for _, path := range os.Args[1:] {
		ours, history := read(path)
		theirs := names[porcupine.CheckOperationsTimeout(cells, history, time.Minute)]
		operations += len(history)
		switch {
		case ours == "undecided" || theirs == "undecided":
			undecided++
		case ours == theirs:
			agreed[ours]++
		default:
			differ++
			fmt.Printf("%s: perdure says %q, Porcupine %q\n", path, ours, theirs)
		}
	}
	fmt.Printf("%d histories, %d operations: both accept %d, both reject %d, one is undecided on %d, they differ on %d\n",
		len(os.Args)-1, operations, agreed["holds"], agreed["violated"], undecided, differ)
	// Checkers that accept everything agree too.
	if differ != 0 || agreed["holds"] == 0 || agreed["violated"] == 0 {
		os.Exit(1)
	}
}
