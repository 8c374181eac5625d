package health

import (
	"slices"
	"sync"
	"time"

	"github.com/sluice-iot/sluice/shard/device/filter"
	"github.com/sluice-iot/sluice/shard/device/lifecycle"
	"github.com/sluice-iot/sluice/shard/device/targets"
)

const (
	lookEvery = 5 * time.Second
	// lookEach is the pause between two looks for each device and rule, some hundred times what it takes: with 15,000 devices in the shard
	// and ten rules, 30 s.
	lookEach = 200 * time.Microsecond
	// judgedMax pairs of a device and a rule are judged while entries wait: about 100 us.
	judgedMax   = 256
	findingsMax = 1000 // of one request; the next look follows at once
)

// Devices are those of a shard, see targets.Source.
type Devices interface {
	Scan(from targets.Cursor, n uint32, visit func(filter.Device)) targets.Cursor
}

// Watch applies rules to the devices of a shard, for its leader. The zero value is ready; it is for one goroutine.
type Watch struct {
	// Superseded is set when the rule engine evaluates health rules. The Watch then only closes
	// its earlier anomalies of rules that no longer exist.
	Superseded bool

	rules *Rules // at the last look
	next  time.Time
	clear map[pair]time.Time // since when a rule that is raised has not held
}

type pair struct{ device, rule string }

// Due reports whether Look should be called: never while there is no rule, and nothing left of one.
func (w *Watch) Due(rules *Rules, now time.Time) bool {
	return rules != nil && (rules != w.rules || !w.next.IsZero() && !now.Before(w.next))
}

// Look returns a request that brings the anomalies in line with the rules, nil if they are. It takes the lock for some devices at a time.
// micros is now by the clock of the cluster.
func (w *Watch) Look(lock sync.Locker, s *State, devices Devices, rules *Rules, now time.Time, micros int64) []byte {
	l := look{s: s, superseded: w.Superseded, now: now, micros: micros, was: w.clear, clear: map[pair]time.Time{}, opening: map[string]int{}}
	for _, r := range *rules {
		if e, err := filter.Parse(r.Where, time.UnixMicro(micros)); err == nil { // it was checked
			l.rules = append(l.rules, compiled{r, e})
		}
	}
	lock.Lock()
	idle, pairs := len(s.raised) == 0 && (len(l.rules) == 0 || w.Superseded), int(s.devices.Devices.Len())*len(l.rules)
	for _, n := range s.counts {
		l.total += n
	}
	lock.Unlock()
	if *w = (Watch{Superseded: w.Superseded, rules: rules, clear: l.clear}); idle {
		return nil
	}
	for at := targets.Cursor(0); at != targets.Done; {
		lock.Lock()
		at = devices.Scan(at, uint32(max(judgedMax/max(len(l.rules), 1), 1)), l.judge)
		lock.Unlock()
	}
	if len(l.findings) < findingsMax {
		now = now.Add(max(lookEvery, time.Duration(pairs)*lookEach))
	}
	if w.next = now; len(l.findings) == 0 {
		return nil
	}
	return request(l.findings[:min(len(l.findings), findingsMax)])
}

type compiled struct {
	Rule
	where *filter.Expression
}

// look is one pass over the devices.
type look struct {
	s          *State
	rules      []compiled
	superseded bool
	now        time.Time
	micros     int64
	was, clear map[pair]time.Time
	opening    map[string]int // findings that raise a rule
	total      int            // raised and opening, of all rules
	findings   []finding
}

func (l *look) judge(d filter.Device) {
	s, id := l.s, d.ID()
	dev, ok := s.devices.Find(id)
	if !ok {
		return
	}
	for _, x := range s.raised[dev] {
		if !slices.ContainsFunc(l.rules, func(r compiled) bool { return r.Name == x.rule }) {
			l.findings = append(l.findings, finding{device: id, rule: x.rule})
		}
	}
	if l.superseded {
		return
	}
	for i := range l.rules {
		r := &l.rules[i]
		switch holds, raised := r.where.Matches(d), s.find(dev, r.Name) >= 0; {
		case raised && !holds:
			l.calm(pair{id, r.Name}, time.Duration(r.ClearAfter)*time.Second)
		case !holds, s.Raised(dev, r.Name), !raised && (s.counts[r.Name]+l.opening[r.Name] >= RaisedMax || l.total >= RaisedTotalMax):
		case d.State() == lifecycle.Active.String() && l.micros >= s.anomalies.MaintenanceUntil(dev):
			l.opening[r.Name]++
			l.total++
			l.findings = append(l.findings, l.describe(d, dev, r))
		}
	}
}

// calm notes that a rule which is raised does not hold.
func (l *look) calm(p pair, enough time.Duration) {
	since, ok := l.was[p]
	if !ok {
		since = l.now
	}
	if l.clear[p] = since; l.now.Sub(since) >= enough {
		l.findings = append(l.findings, finding{device: p.device, rule: p.rule})
	}
}

// describe gives a finding the first measure of its rule that the device has, or else the seconds since it was last seen.
func (l *look) describe(d filter.Device, dev uint32, r *compiled) finding {
	_, last := d.Seen()
	f := finding{device: d.ID(), rule: r.Name, holds: true, severity: r.Severity, sensor: "last_seen", value: float64(l.micros-last) / 1e6}
	for _, m := range r.where.Measures() {
		if x, ok := d.Measure(m, l.micros); ok {
			f.sensor, f.value = m.String(), x
			if m == filter.Battery || m == filter.Signal { // a reading: that leads to its history
				g, _ := l.s.Gauge(dev, PartOf(m))
				f.sensor = g.Sensor
			}
			break
		}
	}
	return f
}
