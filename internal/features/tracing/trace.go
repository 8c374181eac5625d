package tracing

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/apitype"
	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/cluster/noderpc"
	"github.com/sluice-iot/sluice/internal/auth/policy"
	"github.com/sluice-iot/sluice/internal/features/identity/devices"
	"github.com/sluice-iot/sluice/internal/lib/obs"
	"github.com/sluice-iot/sluice/shard/trace"
	"github.com/sluice-iot/sluice/telemetry"
)

// NodeTimeout is how long a trace waits for a node, or for the database.
const NodeTimeout = 3 * time.Second

var (
	askTrace = noderpc.Method[trace.Query, nodeTrace]{Name: "trace", Bulk: true}
	// askSendings is the second question, to the nodes that have received the messages: they know blocks, not devices.
	askSendings = noderpc.Method[[]trace.Place, []trace.Sending]{Name: "trace.sent", Bulk: true}
)

// nodeTrace is what one node knows of a device.
type nodeTrace struct {
	trace.Report
	Logins  []devices.Refusal
	Denied  []policy.Refusal
	Deleted int64 // when the device was deleted with its data, if a replica here knows of that
}

func (b *Service) serveTraces() {
	askTrace.Handle(b.Nodes, func(_ context.Context, q trace.Query) (nodeTrace, error) {
		open := b.Unanswered(q.Device) // first: a block that is answered meanwhile is in the ring then
		return nodeTrace{b.Recorder.Find(q, open...), b.Login.Refusals(q.Device), b.Authorizer.Refusals(q.Device), b.DeletedAt(q.Device)}, nil
	})
	askSendings.Handle(b.Nodes, func(_ context.Context, places []trace.Place) ([]trace.Sending, error) {
		return b.Recorder.Sendings(places), nil
	})
}

// TraceRefusal notes a message that was refused before it came to the Ingestor. It does not block, and keeps nothing of p.
func (b *Service) TraceRefusal(p *telemetry.Publish, reason string) {
	b.Recorder.Refused(p, &telemetry.Result{Refused: 1, Reason: reason})
}

// Trace asks all nodes. One that does not answer is named in the answer, and is no error. A device
// that nobody knows has a trace too: perhaps all that it has sent was refused.
// It needs no leader and no quorum.
func (b *Service) Trace(ctx context.Context, q TraceQuery) (v1.Trace, error) {
	st := b.Meta.State()
	if st.Shards == 0 {
		return v1.Trace{}, &apitype.UnavailableError{Reason: "the node is not part of an initialised cluster yet"}
	}
	out := v1.Trace{Device: q.Device, Shard: telemetry.ShardOf(q.Device, st.Shards)}
	letters := b.lettersOf(ctx, new(q))
	reports := b.askTraces(ctx, st, &q, &out)
	for _, r := range reports {
		if r.Deleted != 0 {
			q.From = max(q.From, r.Deleted+1)
		}
	}
	for _, r := range reports {
		r.Messages = slices.DeleteFunc(r.Messages, func(m trace.Message) bool { return m.Received < q.From })
	}
	ways := joinWays(reports)
	if out.More = len(ways) > q.Limit; out.More {
		ways = ways[:q.Limit]
	}
	b.askSendings(ctx, st, reports, ways)
	for _, w := range ways {
		out.Messages = append(out.Messages, w.describe())
	}
	for _, node := range slices.Sorted(maps.Keys(reports)) {
		out.Refusals = append(out.Refusals, reports[node].refusals(node)...)
	}
	if found := <-letters; found.err != nil {
		out.Warnings = append(out.Warnings, "the database is unreachable, so rows it rejected are shown as stored: "+obs.OneLine(found.err.Error()))
	} else {
		addLetters(&out, found.list)
	}
	out.Refusals = slices.DeleteFunc(out.Refusals, func(r v1.TracedRefusal) bool { return int64(r.Last) < q.From })
	slices.SortStableFunc(out.Refusals, func(x, y v1.TracedRefusal) int { return cmp.Compare(y.Last, x.Last) })
	return out, ctx.Err()
}

// askTraces returns the answers of the nodes, and says in out who has given none and how far back the others see.
func (b *Service) askTraces(ctx context.Context, st *meta.State, q *TraceQuery, out *v1.Trace) map[telemetry.NodeID]*nodeTrace {
	ctx, cancel := context.WithTimeout(ctx, NodeTimeout)
	defer cancel()
	answers := map[string]noderpc.Answer[nodeTrace]{}
	for _, a := range askTrace.AskAll(ctx, b.Nodes, b.Reachable(), trace.Query{Device: q.Device, Shard: out.Shard, From: q.From, To: q.To, Limit: q.Limit}) {
		answers[a.Peer] = a
	}
	reports := map[telemetry.NodeID]*nodeTrace{}
	for _, id := range slices.Sorted(maps.Keys(st.Nodes)) {
		a, asked := answers[st.Nodes[id].Peer()]
		n, r := v1.TracedNode{Node: id, Error: whySilent(asked, &a)}, &a.Value
		if asked && a.Err == nil {
			reports[id] = r
		}
		if n.Error != "" {
			out.Warnings = append(out.Warnings, fmt.Sprintf("%s %s: its rejections, pending messages and timings are missing", id, n.Error))
		} else {
			n.Replica, n.Since = r.Replica, new(v1.Time(r.Since))
			if r.Replica && (out.Since == nil || *n.Since < *out.Since) {
				out.Since = n.Since
			}
			if out.RefusalsSince == nil || v1.Time(r.RefusalsSince) > *out.RefusalsSince {
				out.RefusalsSince = new(v1.Time(r.RefusalsSince))
			}
		}
		out.Nodes = append(out.Nodes, n)
	}
	if out.Since == nil {
		out.Warnings = append(out.Warnings, fmt.Sprintf("no replica of shard %d returned a trace, so committed messages are missing", out.Shard))
	}
	return reports
}

// whySilent says why a node tells nothing, "" if it does.
func whySilent(asked bool, a *noderpc.Answer[nodeTrace]) string {
	switch {
	case !asked:
		return "is not connected"
	case errors.Is(a.Err, noderpc.ErrUnknown):
		return "is starting"
	case errors.Is(a.Err, context.DeadlineExceeded):
		return fmt.Sprintf("did not respond within %v", NodeTimeout)
	case a.Err != nil:
		return "is not responding (" + obs.OneLine(a.Err.Error()) + ")"
	case a.Value.Off:
		return "has tracing disabled (trace.memory_mib is 0)"
	}
	return ""
}

// askSendings adds to ways what the nodes know that have received the messages.
func (b *Service) askSendings(ctx context.Context, st *meta.State, answered map[telemetry.NodeID]*nodeTrace, ways []*way) {
	var places []trace.Place
	var peers []string
	at, nodes := map[wayKey]*way{}, map[string]telemetry.NodeID{}
	for _, w := range ways {
		if w.Index == 0 || answered[w.Origin] == nil {
			continue
		}
		places, at[wayKey{w.Origin, w.Place}] = append(places, w.Place), w
		if peer := st.Nodes[w.Origin].Peer(); !slices.Contains(peers, peer) {
			peers, nodes[peer] = append(peers, peer), w.Origin
		}
	}
	ctx, cancel := context.WithTimeout(ctx, NodeTimeout)
	defer cancel()
	for _, a := range askSendings.AskAll(ctx, b.Nodes, peers, places) {
		for _, s := range a.Value {
			if w := at[wayKey{nodes[a.Peer], trace.Place{Shard: s.Shard, Index: s.Index, Position: s.Position}}]; w != nil {
				w.sending = &s
			}
		}
	}
}
