package tracing

import (
	"cmp"
	"maps"
	"slices"
	"strconv"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/shard/trace"
	"github.com/sluice-iot/sluice/telemetry"
)

// way is what all nodes know of one message.
type way struct {
	trace.Message                  // by the replica that knows best
	leader        telemetry.NodeID // if that is the one which led
	stored        bool             // by any replica
	flushed       int64            // when, if one has seen it happen
	sending       *trace.Sending
}

// wayKey identifies a committed message. Blocks of several origins may share an entry.
type wayKey struct {
	origin telemetry.NodeID
	place  trace.Place
}

// joinWays puts together what the nodes say, the latest message first.
func joinWays(reports map[telemetry.NodeID]*nodeTrace) (ways []*way) {
	// A message is the same in all records by these, also before it has an index.
	type identity struct {
		origin   telemetry.NodeID
		received int64
		position int
	}
	committed, seen := map[wayKey]*way{}, map[identity]bool{}
	var open []*way
	for _, node := range slices.Sorted(maps.Keys(reports)) {
		for _, m := range reports[node].Messages {
			if m.Index == 0 {
				open = append(open, &way{Message: m})
				continue
			}
			w := committed[wayKey{m.Origin, m.Place}]
			if w == nil {
				w = &way{Message: m}
				committed[wayKey{m.Origin, m.Place}], seen[identity{m.Origin, m.Received, m.Position}], ways = w, true, append(ways, w)
			}
			w.add(node, &m)
		}
	}
	for _, w := range open {
		if id := (identity{w.Origin, w.Received, w.Position}); !seen[id] {
			seen[id], ways = true, append(ways, w)
		}
	}
	slices.SortFunc(ways, func(x, y *way) int { return x.Compare(&y.Message) })
	return ways
}

// add takes what a replica says. Followers hear of a commit up to seconds late, so only a leader's time is that of the commit. The
// flush is that of the replica that has written first.
func (w *way) add(node telemetry.NodeID, m *trace.Message) {
	if m.Leader && (w.leader == "" || m.Applied < w.Applied) {
		w.Message, w.leader = *m, node
	}
	w.stored = w.stored || m.Flushed != 0
	if m.Flushed != 0 && !m.Replayed && (w.flushed == 0 || m.Flushed < w.flushed) {
		w.flushed = m.Flushed
	}
}

// millis is a length of time in microseconds as a step shows it. Between two clocks it may be less than nothing.
func millis(micros int64) *v1.Float { return new(v1.Float(float64(max(micros, 0)) / 1000)) }

func (w *way) describe() v1.TracedMessage {
	out := v1.TracedMessage{Received: v1.Time(w.Received), Node: w.Origin, Shard: w.Shard, Index: w.Index, Leader: w.leader, Readings: w.Readings}
	out.Outcome, out.Reason = w.outcome()
	if !w.NoTime {
		out.Time = new(v1.Time(w.Time))
	}
	if w.Scored {
		out.Score = new(shortest(w.Score))
	}
	if w.Index == 0 {
		return out
	}
	var committed, scoring int64
	if w.leader != "" {
		committed, scoring = w.Applied, max(w.Took.Microseconds(), 1)
		out.Steps.Commit = millis(committed - w.Received)
	}
	if s := w.sending; s != nil {
		scoring = cmp.Or(scoring, s.Took.Microseconds())
		committed = cmp.Or(committed, s.Answered-scoring)
		out.Via = s.Via
		out.TraceID = s.TraceID
		out.Acknowledged = new(v1.Time(s.Answered))
		out.Steps.Commit = millis(s.Answered - s.Sealed - scoring)
		if s.Via != trace.ViaInternal.String() { // what is replayed has its first time of receipt
			out.Steps.Gather = millis(s.Sealed - w.Received)
		}
	}
	if scoring > 0 {
		out.Steps.Score = millis(scoring)
	}
	if committed != 0 {
		out.Committed = new(v1.Time(committed))
	}
	if w.flushed != 0 {
		if out.Flushed = new(v1.Time(w.flushed)); committed != 0 {
			out.Steps.Flush = millis(w.flushed - committed - scoring)
		}
	}
	return out
}

func (w *way) outcome() (outcome, reason string) {
	switch {
	case w.Open:
		return v1.TraceWaiting, "waiting for the shard"
	case w.Index == 0:
		return v1.TraceUnknown, "the shard timed out: the message was not acknowledged and must be resent"
	case w.Outcome == telemetry.Quarantined:
		return v1.TraceQuarantined, w.Reason
	case w.Outcome == telemetry.Duplicate:
		return v1.TraceDuplicate, "duplicate message, or the device was deleted"
	case w.stored:
		return v1.TraceStored, ""
	}
	return v1.TraceCommitted, ""
}

// shortest is a score with the digits that readings show of it.
func shortest(score float32) v1.Float {
	x, _ := strconv.ParseFloat(strconv.FormatFloat(float64(score), 'g', -1, 32), 64) // what Format writes can be read
	return v1.Float(x)
}
