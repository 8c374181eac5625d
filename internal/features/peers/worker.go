package peers

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/sluice-iot/sluice/anomaly/peers"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/lib/obs"
	"github.com/sluice-iot/sluice/internal/lib/retry"
	"github.com/sluice-iot/sluice/shard/query/aggregate"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	// delayMax is the longest wait for late readings after the end of a step.
	delayMax = 5 * time.Minute
	// Work that can be put off waits for this many times as long as it took: reading the members again, and the whole window
	// while most devices cannot be compared, as before an import.
	idleFactor = 200
	idleMin    = 5 * time.Second
)

// key names a sensor of a device, or of a group.
type key struct{ owner, sensor string }

// worker runs one comparison.
type worker struct {
	*Service
	peers.Comparison
	name    string
	subject peers.Subject
	stop    context.CancelFunc

	result  atomic.Pointer[result] // nil before the first step
	failure atomic.Pointer[failure]
	swept   int64 // the step at which settleLoop last looked at its events

	members               *members
	membersDue, reloadDue time.Time
	values                map[key]*peers.Values // by device
	last                  int64                 // step that values end with
}

// result describes a step. It is not changed once published.
type result struct {
	*members
	status  v1.PeerStatus
	samples map[key]*sample // by label
}

type failure struct {
	since time.Time
	text  string
}

func due(began time.Time) time.Time {
	return time.Now().Add(max(idleFactor*time.Since(began), idleMin))
}

func (w *worker) run(ctx context.Context) {
	for failures := 0; ; {
		step, r := w.subject.StepOf(now()-min(w.subject.Step/4, delayMax.Microseconds()))-1, w.result.Load()
		reload := r == nil || step < w.last || 10*r.status.Compared <= 9*len(r.labels) && time.Now().After(w.reloadDue)
		if reload || step != w.last || failures > 0 {
			err := w.compare(ctx, step, reload)
			if ctx.Err() != nil {
				return
			}
			if failures++; err == nil {
				failures = 0
			}
			w.record(err)
		}
		if !retry.Wait(ctx, retry.Delay(failures, pollInterval/2, alarmAfter/2)) {
			return
		}
	}
}

func (w *worker) record(err error) {
	if err == nil {
		w.failure.Store(nil)
		return
	}
	f := &failure{time.Now(), fmt.Sprintf("%.500s", obs.OneLine(err.Error()))}
	if old := w.failure.Load(); old != nil {
		f.since = old.since
	} else {
		w.logger.Warn("comparison failed", "comparison", w.name, "err", err)
	}
	w.failure.Store(f)
}

// compare judges the window that ends with a step.
func (w *worker) compare(ctx context.Context, step int64, reload bool) error {
	began := time.Now()
	if began.After(w.membersDue) || reload {
		m, err := w.readMembers(ctx)
		if err != nil {
			return err
		}
		w.members, w.membersDue = m, due(began)
	}
	warning, err := w.advance(ctx, step, reload)
	if err != nil {
		return err
	}
	if reload {
		w.reloadDue = due(began)
	}
	known, err := w.alerts(ctx, w.subject.Source, math.MinInt64)
	if err != nil {
		return err
	}
	r, changes := w.judge(known)
	r.status.Note = cmp.Or(warning, r.status.Note)
	err = w.post(ctx, changes)
	w.result.Store(r)
	return err
}

// advance reads the steps that the windows lack.
func (w *worker) advance(ctx context.Context, step int64, reload bool) (warning string, err error) {
	if reload {
		w.values, w.last = map[key]*peers.Values{}, step-peers.Window
	}
	if step == w.last {
		return "", nil
	}
	for k, v := range w.values {
		_, member := w.members.labels[k.owner]
		if v.Clear(w.last, step); !member || v.Empty() {
			delete(w.values, k)
		}
	}
	r := request{aggregate.Selection{Where: w.Where}, w.Sensors, max(w.last, step-peers.Window) + 1, step}
	warning, err = w.read(ctx, &w.subject, r, func(device, sensor string, step int64, c peers.Cell) {
		v := w.values[key{device, sensor}]
		if v == nil {
			v = peers.NewValues(strings.Clone(device))
			w.values[key{v.Device, sensor}] = v
		}
		v.Set(step, c.Mean)
	})
	if err == nil {
		w.last = step
	}
	return warning, err
}

// ledger has the alerts of a comparison, by device and sensor, and collects their changes.
type ledger struct {
	open, expected map[key]*telemetry.Anomaly
	changes        []telemetry.Anomaly
}

func newLedger(known []telemetry.Anomaly) *ledger {
	l := &ledger{open: map[key]*telemetry.Anomaly{}, expected: map[key]*telemetry.Anomaly{}}
	for i := range slices.Backward(known) {
		switch a, k := &known[i], (key{known[i].Device, known[i].Sensor}); {
		case a.Cause == peers.CauseShared:
		case a.Normal:
			l.expected[k] = a
		case a.Closed == 0 && l.open[k] != nil: // two leaders have overlapped
			l.close(a)
		case a.Closed == 0:
			l.open[k] = a
		}
	}
	return l
}

func (l *ledger) close(a *telemetry.Anomaly) {
	a.Closed = now()
	l.report(*a)
}

// report drops a difference that an operator has marked as expected, until it has doubled.
func (l *ledger) report(a telemetry.Anomaly) {
	k := key{a.Device, a.Sensor}
	switch e := l.expected[k]; {
	case a.Closed == 0 && e != nil && e.Cause == a.Cause && a.Severity < e.Severity+10:
		return
	case a.Closed == 0:
		l.open[k] = &a
	case l.open[k] != nil && l.open[k].ID == a.ID:
		delete(l.open, k)
	}
	l.changes = append(l.changes, a)
}

func (w *worker) judge(known []telemetry.Anomaly) (*result, []telemetry.Anomaly) {
	m, l := w.members, newLedger(known)
	for k, a := range l.open {
		if label, member := m.labels[k.owner]; !member || len(m.groups[label]) < peers.DevicesMin || !slices.Contains(w.Sensors, k.sensor) {
			l.close(a)
		}
	}
	r := &result{members: m, samples: map[key]*sample{}, status: v1.PeerStatus{
		Until: new(v1.Time((w.last + 1) * w.subject.Step)), Devices: len(m.labels) + len(m.ungrouped), Groups: len(m.groups), Compared: len(m.labels),
	}}
	for _, sensor := range w.Sensors {
		compared := 0
		for label, ids := range m.groups {
			g := w.group(label, sensor)
			n := g.Judge(w.last, func(device string) *telemetry.Anomaly { return l.open[key{device, sensor}] }, l.report)
			if compared += n; n < len(ids) {
				r.status.Note = max(r.status.Note, shortfall(g, n, len(ids)))
			}
			r.samples[key{label, sensor}] = sampleOf(g, ids)
		}
		r.status.Compared = min(r.status.Compared, compared)
	}
	if r.status.Open = len(l.open); len(m.ungrouped) > 0 {
		r.status.Note = fmt.Sprintf("%d devices have no %s, such as %s", len(m.ungrouped), strings.Join(w.By, " or "), m.ungrouped[0])
	} else if len(m.labels) == 0 {
		r.status.Note = "no device is selected"
	}
	return r, l.changes
}

func (w *worker) group(label, sensor string) *peers.Group {
	g := &peers.Group{Subject: w.subject}
	g.Label, g.Sensor, g.MinChange = label, sensor, w.Settings().MinChanges[sensor]
	for _, id := range w.members.groups[label] {
		if v := w.values[key{id, sensor}]; v != nil {
			g.Members = append(g.Members, v)
		}
	}
	return g
}

func shortfall(g *peers.Group, compared, devices int) string {
	group := fmt.Sprintf("%.200s", cmp.Or(g.Label, "the selection"))
	if devices < peers.DevicesMin {
		return fmt.Sprintf("%s has only %d of the %d devices that a comparison needs", group, devices, peers.DevicesMin)
	}
	return fmt.Sprintf("%d of %d devices of %s are not compared: they and %d peers need %s in a third of the last %d steps",
		devices-compared, devices, group, peers.DevicesMin-1, g.Sensor, peers.Window)
}

// sampleOf prefers the devices that report at present.
func sampleOf(g *peers.Group, ids []string) *sample {
	s := &sample{Subject: g.Subject, Devices: len(ids), IDs: slices.Clone(ids[:min(len(ids), sampleSize)])}
	if len(g.Members) >= peers.DevicesMin {
		s.Devices, s.IDs = len(g.Members), s.IDs[:0]
		for _, v := range g.Members[:min(len(g.Members), sampleSize)] {
			s.IDs = append(s.IDs, v.Device)
		}
	}
	slices.Sort(s.IDs)
	return s
}

// sampleFor returns nil if the sensor of a device is not compared.
func (r *result) sampleFor(device, sensor string) *sample {
	if label, member := r.labels[device]; member && len(r.groups[label]) >= peers.DevicesMin {
		return r.samples[key{label, sensor}]
	}
	return nil
}
