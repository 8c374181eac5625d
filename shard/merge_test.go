package shard

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sluice-iot/sluice/shard/device/readings"
	"github.com/sluice-iot/sluice/telemetry"
	"github.com/sluice-iot/sluice/telemetry/block"
)

// Each word of a script is a block, named by origin and sequence number. "!" makes it large, "*" part of a common round,
// and "-" is a long pause.
func TestLeaderMergesBlocksOnlyWhereItPays(t *testing.T) {
	for _, c := range []struct {
		roundDelay   time.Duration
		script, want string
	}{
		{0, "a1 a2 a3", "a1 a2 a3"},
		{0, "a1 - b1 - c1", "a1 b1 c1"},
		{0, "a1 b1 c1 a2", "a1"},
		{0, "a1 b1 c1 a2 -", "a1 b1+c1+a2"},
		{0, "a1 b1 c1 b2 c2 -", "a1 b1+c1 b2+c2"},
		{0, "a1 b1 c1 b2!", "a1 b1+c1 b2"},
		{0, "a1 b1 c1! -", "a1 c1 b1"},
		{time.Millisecond, "a1* b1* c1*", ""},
		{time.Millisecond, "a1* b1* c1* -", "a1+b1+c1"},
		{time.Millisecond, "a1 b1 c1", "a1 b1 c1"},
		{time.Millisecond, "a1* b1* c1 a2", "c1 a1+b1 a2"},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := &Shard{ctx: t.Context(), proposals: make(chan proposal, 16), merges: newMergeTimer(time.Millisecond)}
			s.merges.expectRounds(c.roundDelay)
			for word := range strings.FieldsSeq(c.script) {
				if word == "-" {
					time.Sleep(time.Second)
					continue
				}
				messages := make([]telemetry.Message, 1+mergeBlockMessagesMax*strings.Count(word, "!"))
				data := encode(t, block.Header{Origin: word[:1], Seq: uint64(word[1] - '0')}, messages...)
				if p := (proposal{data: data, round: strings.Contains(word, "*")}); !s.collect(p) {
					s.enqueue(p)
				}
			}
			var entries []string
			for len(s.proposals) > 0 {
				entries = append(entries, describeEntry(t, <-s.proposals))
			}
			if got := strings.Join(entries, " "); got != c.want {
				t.Errorf("round delay %v, %s: entries %q, want %q", c.roundDelay, c.script, got, c.want)
			}
		})
	}
}

func describeEntry(t *testing.T, p proposal) string {
	var err error
	if p.parts != nil {
		p.data, err = mergeParts(p.parts)
	}
	var b block.Block
	if err := errors.Join(err, b.Decode(p.data)); err != nil {
		t.Fatal(err)
	}
	var names []string
	for _, part := range b.Parts {
		names = append(names, fmt.Sprint(part.Origin, part.Seq))
	}
	return strings.Join(names, "+")
}

func TestEachOriginOfABatchGetsItsOwnResult(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 1, 1)
	c.publisher(0).publish(1)
	s, _ := c.awaitLeader(0).host.Shard(0)
	of := func(origin string, seq uint64) []byte {
		return encode(t, block.Header{Origin: origin, Epoch: 1, Seq: seq}, message(origin, epoch2026+int64(seq), 1))
	}
	commit := func(blocks ...[]byte) []readings.Result {
		results := make([]readings.Result, len(blocks))
		var answered sync.WaitGroup
		answered.Add(len(blocks))
		for i, data := range blocks {
			s.batch.blocks = append(s.batch.blocks, proposal{data: data, reply: func(v any, _ error) {
				results[i], _ = v.(readings.Result)
				answered.Done()
			}})
		}
		s.closeBatch()
		answered.Wait()
		return results
	}
	got := commit(of("a", 1), of("b", 2), of("c", 1))
	if got[0].Status != readings.StatusApplied || got[1].Status != readings.StatusGap || got[2].Index != got[0].Index {
		t.Errorf("a gap between two valid blocks: %+v", got)
	}
	got = commit(append(of("a", 2), 0), of("c", 2))
	if got[0].Status != readings.StatusInvalid || got[1].Status != readings.StatusApplied {
		t.Errorf("a corrupt block before a valid one: %+v", got)
	}
}

func TestMergeDelayGrowsWithQueueingButNotWithASlowDisk(t *testing.T) {
	const least = 2 * time.Millisecond
	timer, now := newMergeTimer(least), time.Now()
	timer.setTable([]Replica{{Peers: strings.Split("abcdefghi", "")}})
	var baseline commitBaseline
	after := func(commit time.Duration) time.Duration { // five seconds of one commit at a time
		for end := now.Add(5 * time.Second); now.Before(end); {
			now = now.Add(timer.delay() + commit)
			timer.observe(now, baseline.queued(now, commit))
		}
		return timer.delay()
	}
	slow, stalled, recovered, queueing := after(20*time.Millisecond), after(300*time.Millisecond), after(20*time.Millisecond), after(40*time.Millisecond)
	if slow != least || stalled != mergeDelayMax || recovered > 2*least || queueing < 10*least {
		t.Errorf("slow disk %v, stalled %v, recovered %v, queueing %v", slow, stalled, recovered, queueing)
	}
	if timer.setTable([]Replica{{Peers: []string{"a", "b", "c"}}}); timer.delay() != least {
		t.Errorf("three nodes wait %v, want %v", timer.delay(), least)
	}
}

func TestResponsesLeaveTogetherOnlyWhileCommitsQueue(t *testing.T) {
	for _, queueing := range []time.Duration{0, 20 * time.Millisecond} {
		synctest.Test(t, func(t *testing.T) {
			timer := newMergeTimer(100 * time.Millisecond)
			timer.setTable([]Replica{{Peers: strings.Split("abcdefghi", "")}})
			timer.queueing.Store(int64(queueing))
			sent := make(chan time.Time, 2)
			for range 2 {
				timer.respond(mergedResponse{parts: []proposal{{reply: func(any, error) { sent <- time.Now() }}}})
				time.Sleep(time.Millisecond)
			}
			if first, second := <-sent, <-sent; first.Equal(second) != (queueing > 0) {
				t.Errorf("with %v of queueing, the responses were %v apart", queueing, second.Sub(first))
			}
		})
	}
}
