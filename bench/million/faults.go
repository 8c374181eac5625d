package million

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/shard/flush"
)

// Recovery is what followed a fault. Times are seconds since the fault, as exact as the samples; -1 is never.
type Recovery struct {
	Fault     string  `json:"fault"`
	What      string  `json:"what"`
	At        float64 `json:"at_s"`
	Ready     float64 `json:"ready_s"`     // the nodes that run say that they are
	Connected float64 `json:"connected_s"` // all clients
	RateBack  float64 `json:"rate_back_s"`
	CaughtUp  float64 `json:"caught_up_s"` // what became due meanwhile is acknowledged too
	Stored    float64 `json:"stored_s"`    // no node that runs lags with its files, see storeBehind
	Latency
	Disconnects int64 `json:"disconnects"`
	Resent      int64 `json:"messages_sent_again"`
}

const (
	latenessMax = time.Second // a fleet that is later has not caught up
	rateShare   = 0.95        // of what is offered: the rate is back
	calmSamples = 3           // in a row
)

// fault is one step of a phase.
type fault struct {
	name, what string
	strike     func() error
}

func (r *run) steps(ctx context.Context, name string) []fault {
	all := r.cluster.Nodes()
	last := all[len(all)-1:]
	kill, start := (*devcluster.Node).Kill, (*devcluster.Node).Start
	switch name {
	case faultReconnect:
		return []fault{{"reconnect", "all connections are reset at once", func() error { r.fleet.drop(); return nil }}}
	case faultDatabase:
		return []fault{r.databaseFault(ctx)}
	case faultNode:
		return []fault{
			{"node lost", "kill -9 of one node; its clients move to the others", func() error { return r.each(last, kill) }},
			{"node returns", "the node restarts and catches up under load", func() error { return r.each(last, start) }},
		}
	case faultPower:
		return []fault{{"power", "kill -9 of all nodes, which restart immediately; the page cache survives", func() error {
			if err := r.each(all, kill); err != nil {
				return err
			}
			return r.each(all, start)
		}}}
	}
	return nil
}

// faults strikes with one after the other, each when the fleet has caught up.
func (r *run) faults(ctx context.Context, res *Result) error {
	var steps []fault
	for _, name := range r.cfg.Faults {
		steps = append(steps, r.steps(ctx, name)...)
	}
	if len(steps) == 0 {
		return nil
	}
	r.enter("before faults")
	if err := r.await(ctx, "wait for the fleet to catch up before the faults", func() bool { return r.fleet.count().lateness <= latenessMax }); err != nil {
		return err
	}
	for _, f := range steps {
		rec, err := r.recover(ctx, f)
		res.Recoveries = append(res.Recoveries, rec)
		if err != nil {
			return err
		}
	}
	return nil
}

// recover strikes, and waits until the nodes are ready, and the fleet and their stores have caught up.
func (r *run) recover(ctx context.Context, f fault) (Recovery, error) {
	at := r.enter(f.name).at
	disconnects, resent := r.fleet.disconnects.Load(), r.fleet.resent.Load()
	rec := Recovery{Fault: f.name, What: f.what, At: at.Seconds(), Ready: -1}
	err := f.strike()
	struck := time.Since(r.fleet.start)
	if err == nil {
		err = r.ready(ctx)
	}
	if err == nil {
		r.doubt()
		ready := time.Since(r.fleet.start)
		rec.Ready = (ready - at).Seconds()
		err = r.await(ctx, f.name+": wait for the fleet and the stores to catch up", func() bool {
			s := r.since(ready)
			last := s[max(0, len(s)-calmSamples):]
			return len(last) == calmSamples && !slices.ContainsFunc(last, r.fleet.behind) && !slices.ContainsFunc(last, r.cfg.storeBehind)
		})
	}
	rec.read(r.since(struck), r.cfg)
	rec.Latency = r.fleet.latency.take(r.fleet.latency.phase)
	rec.Disconnects, rec.Resent = r.fleet.disconnects.Load()-disconnects, r.fleet.resent.Load()-resent
	return rec, err
}

// ready waits until all nodes that run are.
func (r *run) ready(ctx context.Context) error {
	limited, cancel := context.WithTimeout(ctx, r.cfg.Patience)
	defer cancel()
	err := r.cluster.WaitReady(limited)
	if errors.Is(err, context.DeadlineExceeded) {
		return errors.Join(err, errPatience)
	}
	return err
}

func (s shape) behind(at Second) bool {
	return at.Lateness > latenessMax.Seconds() || at.Connected < s.connections()
}

// flushInterval is the default of flush.interval.
const flushInterval = time.Minute

// storeBehind reports whether more waits than one and a half flushes of every shard, or a node does not say.
func (c *Config) storeBehind(at Second) bool {
	interval := flushInterval.Seconds() * float64(flush.IntervalsOfFile(c.Devices/int(c.Shards)))
	held := c.shape().rate() * c.BatchWindow.Seconds() / 2 // on average, shards are in the middle of their windows
	return at.Backlog < 0 || float64(at.Backlog) > held+1.5*min(c.sawtooth(), c.shape().rate()*interval)
}

// read finds the times in the samples since the fault. The rate is back with the first of calmSamples in a row that
// have it, behind the last as many that had less than half of it; the other times are those from which on it stays so.
func (rec *Recovery) read(series []Second, cfg *Config) {
	s := cfg.shape()
	staysFrom := func(bad func(Second) bool) float64 {
		from := -1.0
		for i := len(series) - 1; i >= 0 && !bad(series[i]); i-- {
			from = series[i].At - rec.At
		}
		return from
	}
	rec.Connected = staysFrom(func(at Second) bool { return at.Connected < s.connections() })
	rec.CaughtUp, rec.Stored = staysFrom(s.behind), staysFrom(cfg.storeBehind)
	rec.RateBack = rec.CaughtUp
	back := -1.0
	for i := 0; i+calmSamples <= len(series); i++ {
		samples := series[i : i+calmSamples]
		switch {
		case !slices.ContainsFunc(samples, func(at Second) bool { return at.Acknowledged >= at.Offered/2 }):
			back = -1
		case back < 0 && !slices.ContainsFunc(samples, func(at Second) bool { return at.Acknowledged < rateShare*at.Offered }):
			back = series[i].At - rec.At
		}
	}
	if back >= 0 && (rec.RateBack < 0 || back < rec.RateBack) {
		rec.RateBack = back
	}
}
