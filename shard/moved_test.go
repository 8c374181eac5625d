package shard

import (
	"errors"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/shard/device/session"
	"github.com/sluice-iot/sluice/shard/route"
	"github.com/sluice-iot/sluice/shard/rpc"
)

// TestABatchGoesToTheNextLeaderAndIsAppliedOnce: the leader has applied it, its answer
// never comes although the connection is well, and another node takes over.
func TestABatchGoesToTheNextLeaderAndIsAppliedOnce(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 3, 1)
	old := c.awaitLeader(0)
	applied := make(chan []byte, 100)
	old.mux.Handle(frameTestBlock, func(_ string, group uint32, b []byte, _ func([]byte, error)) {
		old.host.Accept(group, b, func(answer []byte) { applied <- answer })
	})
	var from *testNode
	for _, n := range c.nodes {
		if n != old {
			from = n
		}
	}
	eventually(t, "the leader is known", func() bool { return from.router.Leader(0) == old.peer })
	connect := session.Connect{Client: "c", Durable: true, Node: from.peer, NodeEpoch: 1, Expiry: 3600e6, QueueMax: 10, QueueBytes: 1000}
	batch := session.AppendBatch(nil, from.peer, 1, 1, [][]byte{connect.Append(nil)})
	type outcome struct {
		answer []byte
		err    error
	}
	submit := func() chan outcome {
		ch := make(chan outcome, 1)
		from.router.Propose(0, rpc.Proposal{Data: session.Request(batch)}, func(answer rpc.Answer, err error) { ch <- outcome{answer.Bytes(), err} })
		return ch
	}
	first := submit()
	select {
	case <-applied:
	case <-time.After(30 * time.Second):
		t.Fatal("the batch was not applied within 30s")
	}
	c.place([]string{c.nodes[1].peer, c.nodes[2].peer, old.peer}, nil) // or the leadership would come back
	eventually(t, "another node leads", func() bool {
		if s, ok := old.host.Shard(0); ok && c.leader(0) == old {
			_ = s.raft.Transfer(t.Context()) // tried again
		}
		l := c.leader(0)
		return l != nil && l != old
	})
	select {
	case o := <-first:
		if !errors.Is(o.err, route.ErrMoved) {
			t.Fatalf("the batch ended with %v, want %v", o.err, route.ErrMoved)
		}
	case <-time.After(30 * time.Second):
		t.Fatal("the batch still waits for the old leader after 30s")
	}
	if !from.mux.Connected(old.peer) {
		t.Log("the connection to the old leader broke, which ended the call anyway")
	}
	var answer []byte
	eventually(t, "the next leader answers", func() bool {
		select {
		case o := <-submit():
			answer = o.answer
			return o.err == nil
		case <-time.After(5 * time.Second):
			return false // back at the old leader
		}
	})
	list, err := session.DecodeAnswers(answer)
	if err != nil || len(list) != 1 || list[0].Status != session.StatusOK {
		t.Fatalf("answer %v, %v", list, err)
	}
	got, err := session.DecodeConnected(list[0].Body)
	if err != nil || got.Present {
		t.Errorf("the session was there when it was made: %+v, %v: the batch was applied twice", got, err)
	}
}
