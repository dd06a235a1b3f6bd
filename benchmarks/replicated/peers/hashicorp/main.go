// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// A member of one group on hashicorp/raft, with raft-wal as its log, a cache in front of that, and the largest batches allowed.
package main

import (
	"encoding/binary"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"github.com/hashicorp/raft"
	wal "github.com/hashicorp/raft-wal"

	"perdure/benchmarks/replicated/peers/member"
)

type counter struct{ bytes uint64 }

func (c *counter) ApplyBatch(batch []*raft.Log) []any {
	results, commands := make([]any, len(batch)), int64(0)
	for i, entry := range batch {
		if entry.Type == raft.LogCommand {
			c.bytes += uint64(len(entry.Data))
			results[i] = c.bytes
			commands++
		}
	}
	member.Applied.Add(commands)
	return results
}
func (c *counter) Apply(entry *raft.Log) any           { return c.ApplyBatch([]*raft.Log{entry})[0] }
func (c *counter) Snapshot() (raft.FSMSnapshot, error) { return &counter{c.bytes}, nil }
func (c *counter) Restore(from io.ReadCloser) error {
	return binary.Read(from, binary.LittleEndian, &c.bytes)
}
func (c *counter) Persist(to raft.SnapshotSink) error {
	member.Check(binary.Write(to, binary.LittleEndian, c.bytes))
	return to.Close()
}
func (c *counter) Release() {}

type library struct{ node *raft.Raft }

func (l library) Leader(int) int {
	_, name := l.node.LeaderWithID()
	id, _ := strconv.Atoi(string(name))
	return id
}
func (l library) TakeOver(int)                       {} // Only the first member bootstraps the group, so it is the first leader.
func (l library) Propose(int) raft.ApplyFuture       { return l.node.Apply(member.Command, 0) }
func (l library) Wait(future raft.ApplyFuture) error { return future.Error() }

func server(id int) raft.Server {
	return raft.Server{ID: raft.ServerID(strconv.Itoa(id)), Address: raft.ServerAddress(member.Address(id))}
}

func main() {
	options := raft.DefaultConfig()
	options.LocalID, options.LogLevel = server(member.Self).ID, "OFF"
	options.BatchApplyCh, options.MaxAppendEntries = true, min(1024, (4<<20)/len(member.Command))
	options.LeaderLeaseTimeout = options.HeartbeatTimeout // One second, as for the other libraries.
	options.SnapshotInterval = time.Second
	options.SnapshotThreshold, options.TrailingLogs = member.SnapshotEvery, member.SnapshotEvery

	directory := filepath.Join(member.Directory, "log")
	member.Check(os.MkdirAll(directory, 0o700))
	log := member.Must(wal.Open(directory))
	cached := member.Must(raft.NewLogCache(4*options.MaxAppendEntries, log))
	snapshots := member.Must(raft.NewFileSnapshotStore(member.Directory, 1, io.Discard))
	network := member.Must(raft.NewTCPTransport(member.Address(member.Self), nil, 3, 10*time.Second, io.Discard))
	if member.Self == 1 {
		founders := raft.Configuration{Servers: []raft.Server{server(1), server(2), server(3)}}
		member.Check(raft.BootstrapCluster(options, cached, log, snapshots, network, founders))
	}
	member.Serve(library{member.Must(raft.NewRaft(options, &counter{}, cached, log, snapshots, network))})
}
