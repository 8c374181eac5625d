package raftgroup

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

const testSync = 10 * time.Millisecond

func (l *counted) StoreLogs(entries []*raft.Log) error {
	time.Sleep(time.Duration(l.syncTime.Load()))
	if l.full.Load() {
		return errors.New("disk is full")
	}
	return l.InmemStore.StoreLogs(entries)
}

func TestCommitWaitsForTheLeadersSyncAndOneOtherAtTheSameTime(t *testing.T) {
	for _, syncs := range []struct{ leader, follower time.Duration }{{testSync, testSync}, {5 * testSync, testSync}, {testSync, 5 * testSync}} {
		inBubble(t, 3, func(c *testCluster) {
			leader := c.rested()
			leader.log.syncTime.Store(int64(syncs.leader))
			for _, n := range c.others(leader) {
				n.log.syncTime.Store(int64(syncs.follower))
			}
			for i := range 20 {
				began := time.Now()
				err := leader.raft().Apply([]byte("entry"), 0).Error()
				if want := max(syncs.leader, syncs.follower); err != nil || time.Since(began) != want {
					c.t.Fatalf("%+v: entry %d took %v, want %v: %v", syncs, i, time.Since(began), want, err)
				}
				synctest.Wait()
			}
		})
	}
}

// sameLogs waits until all replicas have applied the leader's log, and compares their entries.
func (c *testCluster) sameLogs() {
	c.t.Helper()
	leader := c.leader()
	last := leader.raft().LastIndex()
	for _, n := range c.others(leader) {
		c.eventually(n.peer+" has applied the log", time.Minute, func() bool { return n.raft().AppliedIndex() >= last })
		for index := uint64(1); index <= last; index++ {
			var got, want raft.Log
			err := errors.Join(n.log.GetLog(index, &got), leader.log.GetLog(index, &want))
			if err != nil || got.Term != want.Term || !bytes.Equal(got.Data, want.Data) {
				c.t.Fatalf("entry %d of %s is %q, want %q: %v", index, n.peer, got.Data, want.Data, err)
			}
		}
	}
}

func TestEntryThatOnlyFollowersHaveIsNotAcknowledged(t *testing.T) {
	for _, restart := range []bool{false, true} {
		inBubble(t, 3, func(c *testCluster) {
			leader := c.rested()
			leader.log.syncTime.Store(int64(testSync))
			leader.log.full.Store(true)
			last := leader.raft().LastIndex()
			if leader.raft().Apply([]byte("not on the leader"), 0).Error() == nil {
				c.t.Fatal("the entry was acknowledged")
			}
			for _, n := range c.others(leader) {
				if r := n.raft(); r.LastIndex() != last+1 || r.AppliedIndex() > last {
					c.t.Fatalf("%s has entry %d and applied %d, want %d and %d", n.peer, r.LastIndex(), r.AppliedIndex(), last+1, last)
				}
			}
			leader.log.full.Store(false)
			if restart {
				leader.kill()
				c.net.Down(leader.peer, false)
				leader.start()
			}
			c.write(3)
			c.sameLogs()
		})
	}
}

// Uneven disks fill the pipelines, so early appends alternate with Raft's own.
func TestEarlyAppendsKeepLogsEqualAcrossLeaderChanges(t *testing.T) {
	inBubble(t, 3, func(c *testCluster) {
		random := rand.New(rand.NewPCG(1, 2))
		for range 5 {
			leader := c.leader()
			var entry raft.ApplyFuture
			for i := range 200 {
				c.nodes[i%3].log.syncTime.Store(random.Int64N(int64(testSync)))
				entry = leader.raft().Apply(fmt.Append(nil, random.Int()), 0)
				time.Sleep(time.Duration(random.Int64N(int64(testSync))))
			}
			began := time.Now()
			if err := entry.Error(); err != nil || time.Since(began) > 5*testSync {
				c.t.Fatalf("the last entry took %v: %v", time.Since(began), err)
			}
			if err := leader.raft().Transfer(c.t.Context()); err != nil {
				c.t.Fatal(err)
			}
		}
		c.sameLogs()
	})
}
