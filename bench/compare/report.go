package compare

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/sluice-iot/sluice/bench/report"
)

// Report is the comparison for people.
func (res *Result) Report() *report.Report {
	rounds := "one round"
	if res.Rounds > 1 {
		rounds = fmt.Sprintf("medians of %d rounds", res.Rounds)
	}
	r := &report.Report{Title: "MQTT brokers under the same loads", Summary: fmt.Sprintf("One generator sent the same messages to each system in turn: "+
		"%d connections unless stated, about 200 bytes per message at QoS 1, %v per load, %s. "+
		"Acknowledgement guarantees differ between systems; see the first table when comparing speed.", connections, res.Duration, rounds)}
	if res.ZoneRTT > 0 {
		r.Summary += fmt.Sprintf(" Relays added at least %v to each round trip between nodes.", res.ZoneRTT)
	}
	if slices.ContainsFunc(loads, func(l load) bool { return l.pattern != nil && slices.Contains(res.Loads, l.name) }) {
		r.Summary += " Point-to-point, fan-out and fan-in use 16-byte payloads; their rates, latencies and CPU times refer to verified deliveries."
	}
	who := r.Table("Systems compared", "system", "version", "an acknowledgement means", "checked by", "verdict")
	for _, s := range res.Systems {
		check := s.verdict()
		r.Checks = append(r.Checks, check)
		who.Row(s.Name, s.Version, s.AckMeans, s.Checked, map[bool]string{true: "passed", false: "FAILED"}[check.Passed])
	}
	res.headlines(r)
	for _, p := range []struct {
		bars   report.Bars
		of     func(load) bool
		figure func(*Sample) float64
	}{
		{report.Bars{Title: "Messages per second at full load (higher is better)"}, load.full, rate},
		{report.Bars{Title: "p99 acknowledgement latency (lower is better)", Unit: "ms", PerGroup: true}, load.steady, p99},
		{report.Bars{Title: "CPU time per message, all nodes (lower is better)", Unit: "us", PerGroup: true}, load.busy, cpu},
	} {
		res.each(func(l load, s *System, m *Measure) {
			if v := p.figure(&m.Sample); p.of(l) && v > 0 {
				p.bars.Add(l.title, s.Name, v)
			}
		})
		if len(p.bars.Bars) > 0 {
			r.Add(&p.bars)
		}
	}
	res.latencyByRate(r)
	res.timelines(r)
	res.table(r)
	res.ratios(r)
	return r
}

func (l load) busy() bool   { return l.window > 0 }
func (l load) steady() bool { return l.rate > 0 }
func (l load) full() bool   { return l.busy() && !l.steady() }

func rate(s *Sample) float64   { return s.Rate }
func p50(s *Sample) float64    { return s.P50 }
func p99(s *Sample) float64    { return s.P99 }
func cpu(s *Sample) float64    { return s.CPU }
func core(s *Sample) float64   { return s.Core }
func memory(s *Sample) float64 { return s.Memory }

// known writes a figure; zero is one that was not measured.
func known(v float64) string {
	if v == 0 {
		return "-"
	}
	return report.Number(v)
}

// each calls f for all that was measured, load by load.
func (res *Result) each(f func(load, *System, *Measure)) {
	for _, l := range loads {
		for _, s := range res.Systems {
			if m := s.Loads[l.name]; m != nil {
				f(l, s, m)
			}
		}
	}
}

// verdict is one check for all of a system in all rounds, with the evidence of what failed, or else the last of the last round.
func (s *System) verdict() report.Check {
	var failed, last []string
	for round, checks := range s.Checks {
		last = nil
		for _, c := range checks {
			if last = append(last, c.Detail); !c.Passed {
				failed = append(failed, fmt.Sprintf("Round %d failed: %s (%s).", round+1, c.Name, c.Detail))
			}
		}
	}
	c := report.Check{Name: s.Name + ": " + s.promise, Passed: len(failed) == 0, Detail: strings.Join(failed, " ")}
	if c.Passed {
		c.Detail = fmt.Sprintf("Round %d: %s.", len(s.Checks), strings.Join(last[max(len(last)-2, 0):], ". "))
	}
	return c
}

// rival is the rival's measure under a load, nil if it has none or is s itself.
func (res *Result) rival(s *System, l load) *Measure {
	at := slices.IndexFunc(res.Systems, func(o *System) bool { return o.Name == res.Rival && o != s })
	if at < 0 {
		return nil
	}
	return res.Systems[at].Loads[l.name]
}

// headlines are of the first system.
func (res *Result) headlines(r *report.Report) {
	res.each(func(l load, s *System, m *Measure) {
		say := func(figure func(*Sample) float64, unit, meaning string) {
			if s != res.Systems[0] || figure(&m.Sample) == 0 {
				return
			}
			if o := res.rival(s, l); o != nil && figure(&o.Sample) > 0 {
				meaning += fmt.Sprintf("; %s: %s%s", res.Rival, known(figure(&o.Sample)), unit)
			}
			r.Figure(known(figure(&m.Sample))+unit, meaning)
		}
		switch l.name {
		case "idle":
			say(core, " %", "of a core used by "+s.Name+" when idle")
		case "2000":
			say(p99, " ms", "p99 acknowledgement latency of "+s.Name+" at 2,000 messages per second")
		case "4000":
			say(rate, "", "messages per second acknowledged by "+s.Name+" at full load")
			say(memory, " MiB", "of memory used by "+s.Name+" after full load")
		}
	})
}

// latencyByRate plots the loads that have a fixed rate. It uses the acknowledged rate, so a line ends at the capacity of its system.
func (res *Result) latencyByRate(r *report.Report) {
	plot := &report.Lines{Title: "Latency by rate", X: "acknowledged messages per second", Y: "acknowledgement latency, ms", Log: true}
	for _, s := range res.Systems {
		median := report.Series{Name: s.Name + ", p50"}
		tail := report.Series{Name: s.Name + ", p99"}
		for _, l := range loads {
			m := s.Loads[l.name]
			if m == nil || !l.steady() || l.afterFull {
				continue
			}
			median.X = append(median.X, m.Rate)
			median.Y = append(median.Y, m.P50)
			tail.X = append(tail.X, m.Rate)
			tail.Y = append(tail.Y, m.P99)
		}
		if len(median.X) > 1 {
			plot.Series = append(plot.Series, median, tail)
		}
	}
	if len(plot.Series) > 0 {
		r.Add(plot)
	}
}

// timelines show the last round of the loads where pauses matter most.
func (res *Result) timelines(r *report.Report) {
	var plot *report.Lines
	res.each(func(l load, s *System, m *Measure) {
		if l.rate != 2000 {
			return
		}
		if title := "Second by second: " + l.title; plot == nil || plot.Title != title {
			plot = &report.Lines{Title: title, Note: "The last round.", X: "seconds", Y: "p99 acknowledgement latency, ms", Log: true}
			r.Add(plot)
		}
		line := report.Series{Name: s.Name}
		seconds := m.Rounds[len(m.Rounds)-1].Seconds
		for _, second := range seconds[:min(len(seconds), int(res.Duration.Seconds()))] { // the rest has the last few acks
			line.Y = append(line.Y, second.P99)
		}
		plot.Series = append(plot.Series, line)
	})
}

func (res *Result) table(r *report.Report) {
	t := r.Table("All results", "load", "system", ">acked/s", ">p50 ms", ">p99 ms", ">CPU us/message", ">% of a core", ">MiB after", ">flushed", ">range of the rounds")
	t.Note = "CPU and memory: all processes of a system. Flushed: messages that Sluice moved from its log to its store during the load."
	res.each(func(l load, s *System, m *Measure) {
		figure, unit := core, " %"
		if l.steady() {
			figure, unit = p99, " ms p99"
		} else if l.full() {
			figure, unit = rate, "/s"
		}
		lo, hi := math.Inf(1), 0.0
		for i := range m.Rounds {
			lo, hi = min(lo, figure(&m.Rounds[i])), max(hi, figure(&m.Rounds[i]))
		}
		spread := "-"
		if len(m.Rounds) > 1 && hi > 0 {
			spread = known(lo) + "-" + known(hi) + unit
		}
		t.Row(l.title, s.Name, known(m.Rate), known(m.P50), known(m.P99), known(m.CPU), known(m.Core), known(m.Memory), known(math.Round(m.Flushed)), spread)
	})
}

func (res *Result) ratios(r *report.Report) {
	t := &report.Table{Title: "Relative to " + res.Rival, Columns: []string{"load", "system", ">acked/s", ">p50", ">p99", ">CPU", ">memory"},
		Note: "Higher is better for acked/s, lower for the others."}
	res.each(func(l load, s *System, m *Measure) {
		o := res.rival(s, l)
		if o == nil {
			return
		}
		times := func(figure func(*Sample) float64) string { return known(figure(&m.Sample) / figure(&o.Sample)) }
		cost := cpu
		if !l.busy() {
			cost = core
		}
		t.Row(l.title, s.Name, times(rate), times(p50), times(p99), times(cost), times(memory))
	})
	if len(t.Rows) > 0 {
		r.Add(t)
	}
}
