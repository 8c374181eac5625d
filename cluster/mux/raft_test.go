package mux

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

func TestEightGroupsReplicateOverOneConnectionPerPair(t *testing.T) {
	t.Parallel()
	const groups, entries = 8, 50
	rc := newRaftCluster(t, 3, groups)
	for g := uint32(1); g <= groups; g++ {
		l := rc.replicas[rc.leader(t, g)][g]
		for e := range entries {
			f := l.Apply(fmt.Appendf(nil, "group %d entry %d", g, e), 5*time.Second)
			if e == entries-1 {
				if err := f.Error(); err != nil {
					t.Fatalf("group %d: %v", g, err)
				}
			}
		}
	}
	for i := range rc.muxes {
		for g := uint32(1); g <= groups; g++ {
			eventually(t, fmt.Sprintf("all entries of group %d on node %d", g, i), func() bool { return rc.replicas[i][g].fsm.has() == entries })
			for e, s := range rc.replicas[i][g].fsm.applied {
				if want := fmt.Sprintf("group %d entry %d", g, e); s != want {
					t.Fatalf("node %d entry %d of group %d: %q, want %q", i, e, g, s, want)
				}
			}
		}
		if n := len(rc.muxes[i].connections()); n != 4 {
			t.Errorf("node %d has %d connections, want one each way with two peers", i, n)
		}
	}
}

func TestPokedFollowerLeadsAtOnce(t *testing.T) {
	t.Parallel()
	rc := newRaftCluster(t, 3, 1)
	l := rc.leader(t, 1)
	if err := rc.replicas[l][1].Apply([]byte("x"), 5*time.Second).Error(); err != nil {
		t.Fatal(err)
	}
	next := (l + 1) % 3
	eventually(t, "the follower to have all entries", func() bool { return rc.replicas[next][1].fsm.has() == 1 })
	start := time.Now()
	if err := rc.muxes[next].Campaign(1); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the poked follower to lead", func() bool { return rc.replicas[next][1].State() == raft.Leader })
	t.Logf("led after %v", time.Since(start))
	if err := rc.muxes[next].Campaign(99); !errors.Is(err, ErrNoGroup) {
		t.Errorf("poke of a group that does not run: %v", err)
	}
}

// lagging makes a cluster of one group whose node 2 is down and, started with an
// empty log, needs a snapshot of size bytes from whichever node leads.
func lagging(t *testing.T, size int, change ...func(*Config)) *raftCluster {
	t.Helper()
	rc := newRaftCluster(t, 3, 1, change...)
	rc.apply(t, "first")
	if err := rc.replicas[2][1].Shutdown().Error(); err != nil {
		t.Fatal(err)
	}
	for done := 0; done < 20; {
		if rc.replicas[rc.leader(t, 1, 2)][1].Apply([]byte("x"), 5*time.Second).Error() == nil {
			done++
		}
	}
	for i := range 2 {
		r := rc.replicas[i][1]
		eventually(t, "all entries on both", func() bool { return r.fsm.has() >= 21 })
		if err := r.ReloadConfig(raft.ReloadableConfig{TrailingLogs: 0, SnapshotInterval: time.Hour, SnapshotThreshold: 1 << 40, HeartbeatTimeout: 2 * time.Second, ElectionTimeout: 2 * time.Second}); err != nil {
			t.Fatal(err)
		}
		r.fsm.size = size
		if err := r.Snapshot().Error(); err != nil {
			t.Fatal(err)
		}
	}
	return rc
}

// TestHeartbeatsGoOnWhile64MiBAreInstalled has real rafts; how long a heartbeat
// takes meanwhile is what BenchmarkHeartbeat measures.
func TestHeartbeatsGoOnWhile64MiBAreInstalled(t *testing.T) {
	testenv.Long(t)
	const size = 64 << 20
	rc := lagging(t, size, func(c *Config) { c.SnapshotBytesPerSecond = size }) // longer than a heartbeat waits for company
	leader := rc.leader(t, 1, 2)
	beats := make(chan time.Duration, 1<<16)
	rc.muxes[2].Group(9).SetHeartbeatHandler(func(rpc raft.RPC) { rpc.Respond(&raft.AppendEntriesResponse{Success: true}, nil) })
	self := []byte(rc.peers[leader])
	stop := make(chan struct{})
	ended := make(chan struct{})
	defer company(t, rc.muxes[leader], rc.muxes[2])()
	go func() {
		defer close(ended)
		hb := &raft.AppendEntriesRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: 3, ID: self, Addr: self}, Term: 1}
		for {
			select {
			case <-stop:
				return
			default:
			}
			start := time.Now()
			if err := rc.muxes[leader].Group(9).AppendEntries("", raft.ServerAddress(rc.peers[2]), hb, new(raft.AppendEntriesResponse)); err != nil {
				t.Error(err)
				return
			}
			beats <- time.Since(start)
			time.Sleep(time.Millisecond)
		}
	}()
	start := time.Now()
	rc.replicas[2][1] = startReplica(t, rc.muxes[2], 1, nil)
	eventually(t, "the snapshot to be installed", func() bool {
		f := rc.replicas[2][1].fsm
		f.mu.Lock()
		defer f.mu.Unlock()
		return f.restored == size
	})
	took := time.Since(start)
	close(stop)
	<-ended
	close(beats)
	var list []time.Duration
	for d := range beats {
		list = append(list, d)
	}
	slices.Sort(list)
	if len(list) < 10 {
		t.Fatalf("%d heartbeats in %v", len(list), took)
	}
	median, worst := list[len(list)/2], list[len(list)-1]
	t.Logf("64 MiB in %v, meanwhile %d heartbeats, median %v, worst %v", took, len(list), median, worst)
	if median > took/20 || worst > took/2 { // one that waits for the snapshot takes as long as it
		t.Error("heartbeats waited for the snapshot")
	}
}

// company makes one mux call another all the time: a heartbeat without company waits for some,
// up to gatherRequests, whatever else there is to send.
func company(t testing.TB, from, to *Mux) (stop func()) {
	to.Handle(64, echo)
	ctx, cancel := context.WithCancel(t.Context())
	var calling sync.WaitGroup
	calling.Go(func() {
		for ctx.Err() == nil {
			_, _ = from.Call(ctx, string(to.self), 64, 0, nil)
			time.Sleep(100 * time.Microsecond)
		}
	})
	return func() {
		cancel()
		calling.Wait()
	}
}

func TestSnapshotRateIsLimited(t *testing.T) {
	t.Parallel()
	rc := lagging(t, 2<<20, func(c *Config) { c.SnapshotBytesPerSecond = 4 << 20 })
	start := time.Now()
	rc.replicas[2][1] = startReplica(t, rc.muxes[2], 1, nil)
	eventually(t, "the snapshot to be installed", func() bool {
		f := rc.replicas[2][1].fsm
		f.mu.Lock()
		defer f.mu.Unlock()
		return f.restored == 2<<20
	})
	if d := time.Since(start); d < 300*time.Millisecond {
		t.Errorf("2 MiB at 4 MiB/s took %v", d)
	}
}

func TestRestartedNodeCatchesUpAtANewAddress(t *testing.T) {
	t.Parallel()
	const groups = 8
	rc := newRaftCluster(t, 3, groups)
	rc.apply(t, "before")
	for g := uint32(1); g <= groups; g++ {
		if err := rc.replicas[2][g].Shutdown().Error(); err != nil {
			t.Fatal(err)
		}
	}
	_ = rc.muxes[2].Close()
	for g := uint32(1); g <= groups; g++ {
		l := rc.replicas[rc.leader(t, g, 2)][g]
		if err := l.Apply([]byte("while it was away"), 5*time.Second).Error(); err != nil {
			t.Fatal(err)
		}
	}
	rc.muxes[2] = newTestMux(t, rc.dir, rc.peers[2])
	for g := uint32(1); g <= groups; g++ {
		rc.replicas[2][g] = startReplica(t, rc.muxes[2], g, rc.replicas[2][g])
	}
	for g := uint32(1); g <= groups; g++ {
		eventually(t, "the restarted node to have all entries", func() bool { return rc.replicas[2][g].fsm.has() == 2 })
	}
}

// TestReplicaThatAbstainsIsNotHeardInElections: neither of the two that are left is
// elected while one of them abstains, whichever stands, and raft is told nothing.
func TestReplicaThatAbstainsIsNotHeardInElections(t *testing.T) {
	t.Parallel()
	rc := newRaftCluster(t, 3, 1)
	rc.apply(t, "first")
	l := rc.leader(t, 1)
	silent, other := (l+1)%3, (l+2)%3
	for _, i := range []int{silent, other} {
		eventually(t, "all entries", func() bool { return rc.replicas[i][1].fsm.has() == 1 })
	}
	var abstains atomic.Bool
	var asked atomic.Int32
	abstains.Store(true)
	rc.muxes[silent].OnElection(1, func() error {
		if !abstains.Load() {
			return nil
		}
		asked.Add(1)
		return errors.New("abstains")
	})
	if err := rc.muxes[l].Group(1).TimeoutNow("", raft.ServerAddress(rc.peers[silent]), &raft.TimeoutNowRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: 3, ID: rc.muxes[l].self, Addr: rc.muxes[l].self}}, new(raft.TimeoutNowResponse)); err == nil || err.Error() != "abstains" {
		t.Errorf("hand-over to it: %v", err)
	}
	if err := rc.replicas[l][1].Shutdown().Error(); err != nil {
		t.Fatal(err)
	}
	asked.Store(0)
	eventually(t, "votes are asked for", func() bool {
		for _, i := range []int{silent, other} {
			if rc.replicas[i][1].State() == raft.Leader {
				t.Fatalf("node %d leads", i)
			}
		}
		return asked.Load() >= 4
	})
	abstains.Store(false)
	rc.leader(t, 1, l)
}

// TestQuestionsToALateReplicaCommitNothing: what a leader that died had for itself is still in its
// log when it comes back. An append without entries must not make it commit that, and raft commits
// all that it has up to the leader's commit index.
func TestQuestionsToALateReplicaCommitNothing(t *testing.T) {
	t.Parallel()
	synctest.Test(t, probeLateReplica)
}

// probeLateReplica needs simulated time: the replica must start after the first append has failed.
func probeLateReplica(t *testing.T) {
	n := newSimNet()
	a, b := newSimMux(t, n, peerID(0)), newSimMux(t, n, peerID(1))
	defer a.Close()
	defer b.Close()
	b.Handle(64, echo)
	if _, err := a.Call(t.Context(), peerID(1), 64, 0, nil); err != nil { // a connection, and no replica
		t.Fatal(err)
	}
	asked := make(chan raft.AppendEntriesRequest, 1)
	go func() {
		time.Sleep(10 * time.Millisecond)
		rpc := <-b.Group(1).Consumer()
		asked <- *rpc.Command.(*raft.AppendEntriesRequest)
		rpc.Respond(&raft.AppendEntriesResponse{Term: 7, Success: true}, nil)
	}()
	request := &raft.AppendEntriesRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: 3, ID: a.self, Addr: a.self}, Term: 7,
		PrevLogEntry: 89, PrevLogTerm: 3, LeaderCommitIndex: 500, Entries: []*raft.Log{{Index: 90, Term: 7}}}
	if err := a.Group(1).AppendEntries("", raft.ServerAddress(peerID(1)), request, new(raft.AppendEntriesResponse)); err != nil {
		t.Fatal(err)
	}
	if got := <-asked; len(got.Entries) > 0 || got.LeaderCommitIndex > got.PrevLogEntry {
		t.Errorf("asked with %d entries behind %d, committed up to %d", len(got.Entries), got.PrevLogEntry, got.LeaderCommitIndex)
	}
}
