package diagnosis

import (
	"cmp"
	"context"
	"slices"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/internal/features/fleet"
	"github.com/sluice-iot/sluice/internal/features/mappings"
	"github.com/sluice-iot/sluice/internal/features/tracing"
	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/shard/device/quarantine"
	"github.com/sluice-iot/sluice/shard/machine"
)

// A summary scans the fleet. It is reused for summaryRest times as long as it took, which bounds the load of open consoles.
const (
	summaryRest    = 50
	summaryAgeMax  = time.Minute
	summaryTimeout = 20 * time.Second
)

type cachedSummary struct {
	v1.DiagnosisSummary
	expires  time.Time
	mappings uint64 // their version
}

// DiagnoseFleet summarizes why data of the fleet is missing.
func (d *Service) DiagnoseFleet(ctx context.Context) (v1.DiagnosisSummary, error) {
	if _, err := d.ShardCount(); err != nil {
		return v1.DiagnosisSummary{}, err
	}
	mappings := d.Meta.State().Settings[meta.Mappings].Version
	if c := d.summary.Load(); c != nil && c.mappings == mappings && time.Now().Before(c.expires) {
		return c.DiagnosisSummary, nil
	}
	done := d.counting.DoChan("", func() (any, error) {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), summaryTimeout) // the next caller gets the result
		defer cancel()
		began := time.Now()
		summary := d.summarize(ctx)
		rest := time.Since(began)
		if len(summary.Warnings) == 0 { // an incomplete one is retried soon
			rest = min(summaryRest*rest, summaryAgeMax)
		}
		d.summary.Store(&cachedSummary{summary, time.Now().Add(rest), mappings})
		return nil, nil
	})
	select {
	case <-done:
		return d.summary.Load().DiagnosisSummary, nil
	case <-ctx.Done():
		return v1.DiagnosisSummary{}, ctx.Err()
	}
}

func (d *Service) summarize(ctx context.Context) v1.DiagnosisSummary {
	out := v1.DiagnosisSummary{Time: v1.Time(clock.Now().UnixMicro())}
	never := v1.CauseCount{Cause: v1.CauseNeverConnected, Title: "Registered devices that have never reported"}
	silent := v1.CauseCount{Cause: v1.CauseSilent, Title: "Silent devices"}
	stale := v1.CauseCount{Cause: v1.CauseStaleSensor, Title: "Devices with a sensor that is an hour behind the others"}
	var quarantined v1.CauseCount
	var nodes []nodeSamples
	out.Warnings = runChecks(map[string]func() error{
		"the samples": func() (err error) {
			ctx, cancel := context.WithTimeout(ctx, tracing.NodeTimeout)
			defer cancel()
			nodes, err = d.askSamples(ctx, "")
			return err
		},
		"the quarantine": func() (err error) {
			quarantined, err = d.countQuarantined(ctx, quarantine.SummaryQuery{Limit: mappings.ExamplesMax})
			return err
		},
		"the devices": func() error {
			return cmp.Or(
				d.countCause(ctx, &never, d.Fleet.NeverReported(ctx)),
				d.countCause(ctx, &silent, fleet.SelectionOf(&fleet.DeviceQuery{Silent: true})),
				d.countCause(ctx, &stale, machine.DeviceQuery{Where: `last_seen >= -1h`, Lag: Recent.Microseconds()}))
		},
	})
	all := []v1.CauseCount{
		countSampled(nodes, v1.CauseUnreadTopic, "Clients with a topic that nothing stores or reads"),
		countSampled(nodes, v1.CauseLoginRefused, "Clients with a refused login"),
		countSampled(nodes, v1.CausePublishRefused, "Clients with a refused publish"),
		quarantined,
		countSampled(nodes, v1.CauseMergedSeries, "Devices with several sources in one series"),
		countSampled(nodes, v1.CauseValueLost, "Devices with a value that was replaced or dropped"),
		countSampled(nodes, v1.CauseWrongClock, "Devices with a wrong clock or late readings"),
		never, silent, stale,
	}
	out.Causes = slices.DeleteFunc(all, func(c v1.CauseCount) bool { return c.Count == 0 })
	return out
}

func countSampled(nodes []nodeSamples, cause v1.Cause, title string) v1.CauseCount {
	var senders []string
	var reasons []v1.Reason
	for _, n := range nodes {
		senders = append(senders, n.Senders[cause]...)
		reasons = append(reasons, n.Reasons...)
	}
	slices.Sort(senders)
	out := v1.CauseCount{Cause: cause, Title: title, Count: len(slices.Compact(senders)), Sampled: true}
	out.AtLeast = slices.ContainsFunc(nodes, func(n nodeSamples) bool { return slices.Contains(n.Full, cause) })
	slices.SortFunc(reasons, func(a, b v1.Reason) int { // a topic that repeats is no accident
		return cmp.Or(cmp.Compare(min(b.Messages, 2), min(a.Messages, 2)), Compare(a, b))
	})
	for _, r := range reasons {
		listed := slices.ContainsFunc(out.Examples, func(o v1.Reason) bool { return o.ID == r.ID })
		if r.Cause == cause && !listed && len(out.Examples) < mappings.ExamplesMax {
			out.Examples = append(out.Examples, r)
		}
	}
	return out
}

func (d *Service) countCause(ctx context.Context, out *v1.CauseCount, q machine.DeviceQuery) error {
	now := clock.Now()
	q.Now = now.UnixMicro()
	q.Count = true
	counts, err := queryShards[int](ctx, d, machine.Devices, q)
	out.Examples = []v1.Reason{}
	for _, n := range counts {
		out.Count += n
	}
	if err != nil || out.Count == 0 {
		return err
	}
	q.Count = false
	q.Limit = mappings.ExamplesMax
	q.Tell = machine.TellAll
	found, err := d.Shards.Devices(ctx, q)
	for i := range found {
		facts := Facts{ID: found[i].ID, Now: now}
		if err := d.describeFacts(ctx, &facts, &found[i]); err != nil {
			return err
		}
		reasons := facts.Reasons()
		if k := slices.IndexFunc(reasons, func(r v1.Reason) bool { return r.Cause == out.Cause }); k >= 0 {
			out.Examples = append(out.Examples, reasons[k])
		}
	}
	return err
}
