package diagnosis

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cluster/noderpc"
	"github.com/sluice-iot/sluice/internal/control/coordinator"
	"github.com/sluice-iot/sluice/internal/features/fleet"
	"github.com/sluice-iot/sluice/internal/features/mappings"
	"github.com/sluice-iot/sluice/internal/features/tracing"
	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/shard/machine"
	"github.com/sluice-iot/sluice/shard/trace"
	"github.com/sluice-iot/sluice/telemetry/mapping"
)

// topicsExplainedMax bounds the topics for which a node looks for a mapping in one request.
const topicsExplainedMax = 64

// sampleReasons asks a node about one ID, or about the last hour of all if it is empty. Payloads never leave their node.
var sampleReasons = noderpc.Method[string, nodeSamples]{Name: "trace.samples", Bulk: true}

// sampledTopics asks a node for the topics that nothing has read, so that a suggested mapping covers those of all nodes.
var sampledTopics = noderpc.Method[struct{}, []string]{Name: "trace.topics", Bulk: true}

// unreadTopics omits the nodes that do not answer in time.
func (d *Service) unreadTopics(ctx context.Context) (topics []string) {
	ctx, cancel := context.WithTimeout(ctx, tracing.NodeTimeout/2)
	defer cancel()
	for _, a := range sampledTopics.AskAll(ctx, d.Nodes, d.Reachable(), struct{}{}) {
		topics = append(topics, a.Value...)
	}
	return topics
}

type nodeSamples struct {
	Reasons   []v1.Reason
	Senders   map[v1.Cause][]string // all that are sampled, also those without a reason
	Fruitless []v1.Reason           // topics in which a rule finds no reading; that is normal for some events
	Full      []v1.Cause            // whose sample may have displaced senders
	Deleted   int64                 // see nodeTrace
}

func (d *Service) serveSamples() {
	sampledTopics.Handle(d.Nodes, func(context.Context, struct{}) (topics []string, _ error) {
		for _, s := range d.Tracing.Recorder.Samples(trace.UnreadTopic, func(*trace.Sample) bool { return true }) {
			topics = append(topics, s.Topic)
		}
		return topics, nil
	})
	sampleReasons.Handle(d.Nodes, func(ctx context.Context, id string) (nodeSamples, error) {
		out := nodeSamples{Senders: map[v1.Cause][]string{}}
		since := clock.Now().Add(-Recent).UnixMicro()
		wanted := func(s *trace.Sample) bool { return s.Concerns(id) }
		if id == "" {
			wanted = func(s *trace.Sample) bool { return s.Last >= since }
			out.addRefusals(d.Tracing.Recorder, since)
		} else {
			out.Deleted = d.Tracing.DeletedAt(id)
		}
		samples := func(kind trace.Oddity, cause v1.Cause) []trace.Sample {
			found := d.Tracing.Recorder.Samples(kind, wanted)
			if len(found) >= trace.SamplesFull {
				out.Full = append(out.Full, cause)
			}
			return found
		}
		clocks := samples(trace.WrongClock, v1.CauseWrongClock)
		if id == "" { // the diagnosis of one ID has more facts
			clocks = d.withoutCaughtUp(ctx, clocks)
		}
		for _, s := range clocks {
			out.add(Clock(&s))
		}
		for _, s := range samples(trace.MergedSeries, v1.CauseMergedSeries) {
			out.add(Merged(&s))
		}
		for _, s := range samples(trace.LostValue, v1.CauseValueLost) {
			out.add(Lost(v1.CauseValueLost, &s))
		}
		if id != "" { // an envelope is no problem of the fleet
			for _, s := range d.Tracing.Recorder.Samples(trace.IgnoredKey, wanted) {
				out.add(Lost(v1.CauseIgnoredKey, &s))
			}
		}
		out.keepLatest()
		out.addUnread(d.Mapper, samples(trace.UnreadTopic, v1.CauseUnreadTopic), id != "", sync.OnceValue(func() []string { return d.unreadTopics(ctx) }))
		return out, nil
	})
}

// withoutCaughtUp removes the devices that have sent a backlog or set their clock, and whose newest reading is current. It keeps
// those that it cannot look up in time.
func (d *Service) withoutCaughtUp(ctx context.Context, clocks []trace.Sample) []trace.Sample {
	ctx, cancel := context.WithTimeout(ctx, tracing.NodeTimeout/3)
	defer cancel()
	var behind []string
	for i := range clocks {
		if clocks[i].Skew <= 0 {
			behind = append(behind, clocks[i].Sender)
		}
	}
	caughtUp := map[string]bool{}
	for ids := range slices.Chunk(coordinator.Union(behind), v1.DevicesMax) {
		found, _ := d.Shards.Devices(ctx, machine.DeviceQuery{IDs: ids, Limit: len(ids), Tell: machine.TellAll, Now: clock.Now().UnixMicro()})
		for i := range found {
			facts := Facts{Device: new(fleet.DescribeDevice(&found[i]))}
			caughtUp[found[i].ID] = facts.IsCurrent()
		}
	}
	return slices.DeleteFunc(clocks, func(s trace.Sample) bool { return s.Skew <= 0 && caughtUp[s.Sender] })
}

func (n *nodeSamples) add(r v1.Reason) {
	n.Senders[r.Cause] = append(n.Senders[r.Cause], r.ID)
	n.Reasons = append(n.Reasons, r)
}

func (n *nodeSamples) keepLatest() {
	slices.SortFunc(n.Reasons, Compare)
	kept := map[v1.Cause]int{}
	n.Reasons = slices.DeleteFunc(n.Reasons, func(r v1.Reason) bool {
		kept[r.Cause]++
		return kept[r.Cause] > mappings.ExamplesMax
	})
}

func (n *nodeSamples) addRefusals(recorder *trace.Recorder, since int64) {
	for _, kind := range []trace.Kind{trace.Login, trace.Publish} {
		for id, r := range recorder.LatestRefusals(kind, since) {
			reason, _ := Refused(cmp.Or(r.Client, id), &v1.TracedRefusal{Kind: kind.String(), Reason: r.Reason, Topic: r.Topic, Last: v1.Time(r.Last)})
			n.add(reason)
		}
	}
}

// addUnread omits the topics that a mapping covers by now. For the fleet, it explains the busiest topic of each sender.
func (n *nodeSamples) addUnread(mapper *mapping.Mapper, samples []trace.Sample, single bool, topics func() []string) {
	slices.SortFunc(samples, func(a, b trace.Sample) int { return cmp.Or(cmp.Compare(b.Count, a.Count), cmp.Compare(b.Last, a.Last)) })
	seen := map[string]bool{}
	for i := range samples {
		s := &samples[i]
		switch covered := mapper.Covers(s.Topic); {
		case covered && single && len(n.Fruitless) < mappings.ExamplesMax:
			if rule := mapper.Fruitless(mapping.Message{Topic: s.Topic, Payload: s.Payload, Client: s.Client, Received: s.Last}); rule != "" {
				n.Fruitless = append(n.Fruitless, Unread(s, rule, nil, nil))
			}
		case covered || seen[s.Sender] && !single:
		case len(n.Senders[v1.CauseUnreadTopic]) < topicsExplainedMax:
			seen[s.Sender] = true
			n.add(Unread(s, "", topics(), uncoveredTopics(mapper, samples, s.Client)))
		default:
			n.Senders[v1.CauseUnreadTopic] = append(n.Senders[v1.CauseUnreadTopic], s.Sender)
		}
	}
}

func (d *Service) askSamples(ctx context.Context, id string) (out []nodeSamples, err error) {
	for _, a := range sampleReasons.AskAll(ctx, d.Nodes, d.Reachable(), id) {
		if a.Err != nil {
			err = errors.Join(err, fmt.Errorf("%s: %w", a.Peer, a.Err))
		}
		out = append(out, a.Value)
	}
	return out, err
}

// currentReasons joins the responses about one ID, without what preceded the deletion of its data.
func currentReasons(nodes []nodeSamples, hasData bool) (out []v1.Reason) {
	var deleted int64
	for _, n := range nodes {
		deleted = max(deleted, n.Deleted)
		out = append(out, n.Reasons...)
		if !hasData {
			out = append(out, n.Fruitless...)
		}
	}
	return slices.DeleteFunc(out, func(r v1.Reason) bool { return int64(r.Last) <= deleted })
}

// uncoveredTopics returns the sampled topics of one client that no mapping covers. A source has no client, and so none.
func uncoveredTopics(mapper *mapping.Mapper, samples []trace.Sample, client string) (topics []string) {
	for i := range samples {
		if s := &samples[i]; client != "" && s.Client == client && !mapper.Covers(s.Topic) {
			topics = append(topics, s.Topic)
		}
	}
	return topics
}
