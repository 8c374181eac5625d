package anomalies

import (
	"fmt"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/sluice-iot/sluice/anomaly"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	edgeSeenMax = 64  // alerts of a device that are recognized even after they have left the list
	edgeOpenMax = 256 // open alerts of a device
	// cloneSkewMax is the time within which two agents' detectors report the same fault.
	cloneSkewMax = 10 * 1_000_000
	// ruleSkewMax is the time within which an agent and the cluster, each by its own clock, react to a new rule or threshold.
	ruleSkewMax = 60 * 1_000_000
)

// edgeRecord is an alert that an agent has open. Its anomaly may have been closed by an operator.
type edgeRecord struct {
	telemetry.Anomaly
	site     string
	alias    string // the AgentID under which a clone reports it
	received int64
	deferred bool // it is listed when the device's maintenance ends
	adopted  bool // the cluster's rule or model can continue it
}

// report applies the latest state of an agent's alert.
func (g *Edge) report(at device.At, site string, a *telemetry.Anomaly, cleared, announced bool) error {
	id := AgentID(a.ID)
	dev, known := g.s.devices.Find(a.Device)
	if d := g.devices[dev]; known && d != nil {
		if i := slices.IndexFunc(d.open, func(r edgeRecord) bool { return AgentID(r.ID) == id || r.alias == id }); i >= 0 {
			g.update(at, dev, i, a, cleared)
			return nil
		}
		if slices.Contains(d.seen, xxhash.Sum64String(id)) {
			return nil
		}
	}
	if a.Normal || g.deleted(a, known) {
		return nil
	}
	if g.full(g.devices[dev], a) {
		return fmt.Errorf("%w: device %s or its shard has too many open alerts", device.ErrInvalid, a.Device)
	}
	if !known && !g.s.devices.Budget.Allows(device.QueueGrowth) { // an alert is worth the reserve
		return fmt.Errorf("add device %s: %w", a.Device, device.ErrNoMemory)
	}
	var obsolete bool
	var shared *alert
	if known {
		obsolete, shared = g.obsolete(dev, a)
	}
	if !known { // alerts overtake readings
		dev = g.s.devices.Add(a.Device, at.Now)
		g.s.devices.Seen(dev, at.Now)
		g.s.devices.Changed(at.Index, dev)
	}
	d := g.device(dev, min(a.Opened, at.Now))
	d.seen = append(d.seen[max(0, len(d.seen)+1-edgeSeenMax):], xxhash.Sum64String(id))
	if !obsolete {
		g.update(at, dev, g.open(at, dev, site, a, announced), a, cleared)
	} else if shared != nil && g.monitor(dev, min(a.Opened, at.Now)).monitored {
		g.update(at, dev, g.delegate(at, d, site, id, shared), a, cleared)
	}
	return nil
}

// delegate lets an agent close an alert that the cluster's rule has opened first, and returns the index of its record. The
// agent's reports overtake its readings, so the alert would otherwise stay open for long enough to hide the next one.
func (g *Edge) delegate(at device.At, d *edgeDevice, site, id string, a *alert) int {
	a.Gateway = site
	g.s.changedFor(at, a, anomaly.Updated, 0)
	d.open = append(d.open, edgeRecord{Anomaly: a.Anomaly, site: site, alias: id, received: at.Now, adopted: true})
	return len(d.open) - 1
}

// deleted reports whether an alert would bring back a deleted device or its data.
func (g *Edge) deleted(a *telemetry.Anomaly, known bool) bool {
	deletion := g.s.devices.Deleted.Of(a.Device)
	if deletion != nil && a.Opened <= deletion.Measured {
		return true
	}
	return !known && (g.Barred(a.Device) || isMissing(a) && (deletion != nil || !a.Past()))
}

func (g *Edge) full(d *edgeDevice, a *telemetry.Anomaly) bool {
	if d != nil && len(d.open) >= edgeOpenMax {
		return true
	}
	if !g.s.replaysWithoutTypes() {
		return g.s.roomForAlert(a) != HasRoom
	}
	if count := g.s.alerts.counts[posted]; a.Source() != "" {
		return count.open >= FindingsOpenMax || count.listed >= RuleAlertsMax
	}
	return g.s.RuleAlertsFull()
}

// obsolete reports whether an incident is listed already, or whether a missing device has only left its agent.
// If only an open alert of a rule covers it, that one is returned.
func (g *Edge) obsolete(dev uint32, a *telemetry.Anomaly) (_ bool, shared *alert) {
	if d := g.devices[dev]; isMissing(a) && d != nil && !d.monitored && d.direct != 0 && g.s.devices.Devices.Peek(dev).LastSeen > a.Opened-int64(a.Value)*1_000_000 {
		return true, nil
	}
	for _, x := range g.s.alerts.devices[a.Device] {
		if x.quiet {
			continue
		}
		earliest := x.Opened
		if x.Kind == telemetry.AlertRule && x.Closed == 0 {
			earliest -= ruleSkewMax
		}
		covers := earliest <= a.Opened && (x.Closed == 0 || a.Opened < x.Closed)
		if AgentID(x.ID) == AgentID(a.ID) || covers && sameKind(&x.Anomaly, a) && g.sameSeries(&x.Anomaly, a) && !isMissing(a) && g.native(dev, x) {
			lasts := x.Closed == 0 && (a.Closed == 0 || a.Closed > x.Opened)
			if !lasts || x.Kind != telemetry.AlertRule || x.section != ruled || !g.native(dev, x) {
				return true, nil
			}
			if shared == nil || x.ID > shared.ID { // the order of the list differs between replicas
				shared = x
			}
		}
	}
	return shared != nil, shared
}

func (g *Edge) sameSeries(a, b *telemetry.Anomaly) bool {
	return g.Rules == nil || g.Rules.SeriesOf(a) == g.Rules.SeriesOf(b)
}

// native reports whether the cluster has raised an anomaly, or has taken it over.
func (g *Edge) native(dev uint32, a *alert) bool {
	d := g.devices[dev]
	if d == nil {
		return true
	}
	if a.Closed == 0 {
		return !g.Owns(dev, a.ID)
	}
	return !slices.Contains(d.seen, xxhash.Sum64String(AgentID(a.ID)))
}

// Owns reports whether an agent is responsible for closing an anomaly.
func (g *Edge) Owns(dev uint32, id string) bool {
	d := g.devices[dev]
	return d != nil && slices.ContainsFunc(d.open, func(r edgeRecord) bool { return r.ID == id })
}

// ofDetectors reports whether the cause of an anomaly can change while it is open.
func ofDetectors(a *telemetry.Anomaly) bool {
	return a.Source() == "" && RuleOf(a) == "" && !isMissing(a)
}

func sameKind(a, b *telemetry.Anomaly) bool {
	if ofDetectors(a) && ofDetectors(b) {
		return a.Sensor == b.Sensor
	}
	return a.Cause == b.Cause
}

// open returns the index of the record for a new alert.
func (g *Edge) open(at device.At, dev uint32, site string, a *telemetry.Anomaly, announced bool) int {
	d := g.devices[dev]
	if !isMissing(a) {
		g.monitor(dev, min(a.Opened, at.Now))
	}
	for i := range d.open {
		if r := &d.open[i]; sameKind(&r.Anomaly, a) && (!ofDetectors(a) || max(a.Opened-r.Opened, r.Opened-a.Opened) < cloneSkewMax) {
			r.site, r.alias = site, AgentID(a.ID)
			return i
		}
	}
	r := edgeRecord{Anomaly: *a, site: site, received: at.Now, deferred: true}
	if r.Closed = 0; !g.s.suppressed(dev, at.Now) {
		g.list(at, dev, &r, announced)
	}
	d.open = append(d.open, r)
	return len(d.open) - 1
}

func (r *edgeRecord) section() section {
	if r.Source() != "" {
		return posted
	}
	return ruled
}

func (g *Edge) list(at device.At, dev uint32, r *edgeRecord, announced bool) {
	opening := alert{Anomaly: r.Anomaly, section: r.section()}
	if !g.s.replaysWithoutTypes() {
		opening.Gateway = r.site
	} else if opening.section == posted {
		g.s.alerts.trimFindings(FindingsMax - 1)
	}
	a := g.s.open(opening)
	if announced {
		g.s.changedFor(at, a, anomaly.Opened, 0)
	} else {
		g.s.changed(at, a, anomaly.Opened)
	}
	r.deferred, r.adopted = false, a.Source() != "" || IsRuleAlert(&r.Anomaly) && g.adopt(at, dev, &r.Anomaly, announced)
}

func (g *Edge) adopt(at device.At, dev uint32, a *telemetry.Anomaly, announced bool) bool {
	if announced {
		return g.Rules.Resume(at, dev, a)
	}
	return g.Rules.Adopt(at, dev, a)
}

// listed returns the anomaly of a record while it is open, otherwise nil.
func (g *Edge) listed(r *edgeRecord) *alert {
	if a := g.s.alerts.get(namedKey(r.section(), r.Opened, r.ID)); a != nil && a.Closed == 0 {
		return a
	}
	return nil
}

// update never lowers the severity, so a repeat of an earlier state changes nothing.
func (g *Edge) update(at device.At, dev uint32, i int, a *telemetry.Anomaly, cleared bool) {
	d := g.devices[dev]
	r := &d.open[i]
	if a.Severity > r.Severity || a.Severity == r.Severity && a.Shares != r.Shares && AgentID(a.ID) != r.alias {
		redescribe(&r.Anomaly, a)
		if x := g.listed(r); x != nil {
			severity := x.Severity
			redescribe(&x.Anomaly, a)
			if a.Closed == 0 {
				x.escalated(at, severity)
				g.s.changed(at, x, anomaly.Updated)
			}
		}
	}
	if a.Closed != 0 && !(a.Normal && IsRuleAlert(a)) { // such a rule fires until its condition clears
		g.close(at, dev, r, a.Closed, cleared)
		d.open = slices.Delete(d.open, i, i+1)
	}
}

func redescribe(a, from *telemetry.Anomaly) {
	if a.Kind != "" {
		from = new(from.Typed())
		a.Detail = from.Detail
	}
	a.Severity, a.Sensor, a.Cause, a.Shares = from.Severity, from.Sensor, from.Cause, from.Shares
	a.Value, a.Expected, a.Low, a.High = from.Value, from.Expected, from.Low, from.High
}

func (g *Edge) close(at device.At, dev uint32, r *edgeRecord, time int64, cleared bool) {
	r.Closed = max(time, 1)
	if a := g.listed(r); a != nil {
		g.s.close(at, a, r.Closed)
	}
	if r.adopted {
		g.Rules.Release(at, dev, &r.Anomaly, cleared)
	}
}

func (g *Edge) closeIf(at device.At, dev uint32, time int64, selects func(*edgeRecord) bool) {
	d := g.devices[dev]
	for i := len(d.open) - 1; i >= 0; i-- {
		if selects(&d.open[i]) {
			g.close(at, dev, &d.open[i], time, false)
			d.open = slices.Delete(d.open, i, i+1)
		}
	}
}

// Normal returns the AgentIDs of the listed alerts that agents have raised and operators have marked as normal, by device.
func (g *Edge) Normal() map[string][]string {
	normal := map[string][]string{}
	for a := range g.s.alerts.all {
		if !a.Normal {
			continue
		}
		if dev, ok := g.s.devices.Find(a.Device); ok && !g.native(dev, a) {
			normal[a.Device] = append(normal[a.Device], AgentID(a.ID))
		}
	}
	return normal
}
