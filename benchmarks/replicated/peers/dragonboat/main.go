// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

// A member on dragonboat. LOG=tan gives each group its own file; otherwise all groups share Pebble, which is the default.
// WORKERS=N sets the number of logs and of workers, 16 by default. With 1, all groups share each sync.
// QUIESCE=1 stops the heartbeats of idle groups.
package main

import (
	"encoding/binary"
	"errors"
	"io"
	"os"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/lni/dragonboat/v4"
	"github.com/lni/dragonboat/v4/client"
	"github.com/lni/dragonboat/v4/config"
	"github.com/lni/dragonboat/v4/logger"
	"github.com/lni/dragonboat/v4/plugin/tan"
	"github.com/lni/dragonboat/v4/statemachine"

	"perdure/benchmarks/replicated/peers/member"
)

// A concurrent state machine, because that kind gets its commands in batches.
type counter struct {
	bytes uint64
	shown atomic.Uint64 // Reads run concurrently with updates.
}

func (c *counter) Update(batch []statemachine.Entry) ([]statemachine.Entry, error) {
	for i := range batch {
		c.bytes += uint64(len(batch[i].Cmd))
		batch[i].Result.Value = c.bytes
	}
	c.shown.Store(c.bytes)
	member.Applied.Add(int64(len(batch)))
	return batch, nil
}
func (c *counter) Lookup(any) (any, error)       { return c.shown.Load(), nil }
func (c *counter) PrepareSnapshot() (any, error) { return c.bytes, nil }
func (c *counter) SaveSnapshot(bytes any, to io.Writer, _ statemachine.ISnapshotFileCollection, _ <-chan struct{}) error {
	return binary.Write(to, binary.LittleEndian, bytes)
}
func (c *counter) RecoverFromSnapshot(from io.Reader, _ []statemachine.SnapshotFile, _ <-chan struct{}) error {
	err := binary.Read(from, binary.LittleEndian, &c.bytes)
	c.shown.Store(c.bytes)
	return err
}
func (c *counter) Close() error { return nil }

type call struct {
	request *dragonboat.RequestState
	isRead  bool
}

type library struct {
	host     *dragonboat.NodeHost
	sessions []*client.Session // They do not detect repeats, which is the cheapest kind.
}

func (l library) Leader(group int) int {
	if id, _, known, _ := l.host.GetLeaderID(uint64(group + 1)); known {
		return int(id)
	}
	return 0
}
func (l library) TakeOver(group int) {
	_ = l.host.RequestLeaderTransfer(uint64(group+1), uint64(member.Self)) // The order is repeated until it works.
}
func (l library) Propose(group int) call {
	return call{member.Must(l.host.Propose(l.sessions[group], member.Command, 20*time.Second)), false}
}
func (l library) Read(group int) call {
	return call{member.Must(l.host.ReadIndex(uint64(group+1), 20*time.Second)), true}
}
func (l library) Wait(c call) error {
	defer c.request.Release()
	if result := <-c.request.AppliedC(); !result.Completed() {
		return errors.New("dragonboat did not complete a call")
	}
	if c.isRead {
		_, err := l.host.ReadLocalNode(c.request, nil)
		return err
	}
	return nil
}

func main() {
	for _, part := range []string{"config", "dragonboat", "logdb", "pebblekv", "raft", "raftpb", "rsm", "tan", "transport"} {
		logger.GetLogger(part).SetLevel(logger.ERROR)
	}
	expert := config.GetDefaultExpertConfig()
	if workers, err := strconv.ParseUint(os.Getenv("WORKERS"), 10, 64); err == nil {
		expert.LogDB.Shards = workers
		expert.Engine.ExecShards, expert.Engine.CommitShards, expert.Engine.ApplyShards = workers, workers, workers
	}
	if os.Getenv("LOG") == "tan" {
		expert.LogDBFactory = tan.Factory
	}
	l := library{host: member.Must(dragonboat.NewNodeHost(config.NodeHostConfig{
		NodeHostDir: member.Directory, RaftAddress: member.Address(member.Self), RTTMillisecond: 100, Expert: expert,
	}))}
	founders := map[uint64]string{1: member.Address(1), 2: member.Address(2), 3: member.Address(3)}
	newCounter := func(uint64, uint64) statemachine.IConcurrentStateMachine { return &counter{} }
	for group := range member.Groups {
		shard := uint64(group + 1)
		member.Check(l.host.StartConcurrentReplica(founders, false, newCounter, config.Config{
			ShardID: shard, ReplicaID: uint64(member.Self),
			ElectionRTT: 10, HeartbeatRTT: 1, CheckQuorum: true, Quiesce: os.Getenv("QUIESCE") == "1",
			SnapshotEntries: member.SnapshotEvery, CompactionOverhead: member.SnapshotEvery,
		}))
		l.sessions = append(l.sessions, l.host.GetNoOPSession(shard))
	}
	member.Serve(l)
}
