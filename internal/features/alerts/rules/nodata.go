package rules

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/duration"
	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/anomalies"
	"github.com/sluice-iot/sluice/shard/device/filter"
	"github.com/sluice-iot/sluice/shard/device/sensor"
	"github.com/sluice-iot/sluice/telemetry"
)

// NoData is the component that raises an alert when a rule loses an input. It has no access to tracks or
// actions. It polls the latest valid values, and measures by the shard's clock how long each has not been replaced. Messages
// therefore cost nothing, and neither a backlog nor a clock that is behind looks like a loss.
type NoData struct {
	s       *State
	devices device.Column[[]coverage] // grows on demand; each list is sorted by rule
	polled  int64                     // the time of the latest poll; 0 while no rule watches its inputs
}

// coverage has the inputs of one rule for one device.
type coverage struct {
	rule   string // its ID
	inputs []inputAge
	alert  anomalies.RuleAlert // zero without an alert
	lost   int                 // inputs at the latest poll
	asking bool                // the alert waits for a Contact
}

type inputAge struct {
	*seriesName
	stamp int64 // the time of its latest valid value
	heard int64 // when that was noticed, plus the outages of the shard since
}

// outageMin is the delay of a poll from which the shard counts as having been unavailable. A failover is much shorter.
const outageMin = 30 * second

// NewNoData returns the component for the rules of a shard. They have at most one.
func NewNoData(s *State) *NoData {
	s.noData = &NoData{s: s}
	return s.noData
}

func (n *NoData) rules() (list []*installed) {
	for _, r := range n.s.index.rules {
		if r.NoData > 0 || r.watchesByDefault() && !n.s.below(feature.Version14) {
			list = append(list, r)
		}
	}
	slices.SortStableFunc(list, func(a, b *installed) int { return cmp.Compare(a.ID(), b.ID()) })
	return list
}

func (n *NoData) nextPoll() int64 {
	const pausePerDevice = 5 * pollPerPair // loading a device costs more than evaluating a rule
	return n.polled + min(max(int64(n.s.deps.Devices.Count())*pausePerDevice, pollMin), pollMax)
}

// Due implements device.Component.
func (n *NoData) Due(now, since int64) bool {
	return since > 0 && now >= n.nextPoll() && (n.polled != 0 || len(n.rules()) > 0)
}

// Tick implements device.Component.
func (n *NoData) Tick(at device.At, since int64) {
	if !n.Due(at.Now, since) {
		return
	}
	p := noDataPoll{NoData: n, at: at, rules: n.rules(), room: transitionsPerTick}
	if at.Now-n.nextPoll() >= outageMin {
		p.outage = at.Now - n.polled
	}
	if at.Now < since+reconnectGrace {
		p.room = 0
	}
	for dev := range n.s.eachNumber {
		p.device(dev)
	}
	n.polled = at.Now
	if len(p.rules) == 0 {
		*n = NoData{s: n.s}
	}
}

func (n *NoData) of(dev uint32) *[]coverage {
	for n.devices.Len() <= dev {
		n.devices.Add()
	}
	return n.devices.At(dev)
}

// noDataPoll examines devices in one log entry.
type noDataPoll struct {
	*NoData
	at      device.At
	rules   []*installed // sorted by ID
	outage  int64        // the time since the previous poll, if it does not count
	room    int          // alerts that may still open
	contact *Contact     // of the device's gateway; nil in a regular poll
}

func (p *noDataPoll) device(dev uint32) {
	s := p.s
	d := s.load(dev)
	list := p.of(dev)
	active := !s.deps.Anomalies.Muted(s.id(dev))
	*list = slices.DeleteFunc(*list, func(c coverage) bool {
		reason := p.withdrawal(d, c.rule)
		if reason == "" && active {
			return false
		}
		s.deps.Anomalies.EndRuleAlert(p.at, c.alert, p.at.Now, reason)
		return true
	})
	for _, r := range p.rules {
		if !active || !d.cache.selected.has(r.number) {
			continue
		}
		i, found := slices.BinarySearchFunc(*list, r.ID(), func(c coverage, id string) int { return cmp.Compare(c.rule, id) })
		if found {
			p.update(dev, d, r, &(*list)[i])
			if r.NoData == 0 && len((*list)[i].inputs) == 0 {
				*list = slices.Delete(*list, i, i+1)
			}
		} else if !s.deps.Anomalies.Imported(dev) {
			c := coverage{rule: r.ID()}
			p.update(dev, d, r, &c)
			if len(c.inputs) > 0 {
				*list = slices.Insert(*list, i, c)
			}
		}
	}
}

// withdrawal returns the reason why a rule no longer watches a device, or "".
func (p *noDataPoll) withdrawal(d *perDevice, id string) telemetry.EndReason {
	i, found := slices.BinarySearchFunc(p.rules, id, func(r *installed, id string) int { return cmp.Compare(r.ID(), id) })
	switch {
	case found && d.cache.selected.has(p.rules[i].number):
		return ""
	case found:
		return telemetry.EndUnselected
	case p.s.reportedRule(id) == nil:
		return telemetry.EndRuleDeleted
	}
	return telemetry.EndRuleChanged
}

// canBeLost reports whether the input is a reading without which the rule is blind.
func canBeLost(in input) bool {
	return in.Required && in.Kind != filter.InputAge && (in.series != nil || in.isGauge())
}

func (r *Rule) needs(n *seriesName) bool {
	return slices.ContainsFunc(r.inputs, func(in input) bool { return canBeLost(in) && in.reads(n) })
}

// update brings the coverage of the loaded device up to date, and opens or closes its alert.
func (p *noDataPoll) update(dev uint32, d *perDevice, r *installed, c *coverage) {
	var reason telemetry.EndReason
	before := len(c.inputs)
	c.inputs = slices.DeleteFunc(c.inputs, func(in inputAge) bool { return !r.needs(in.seriesName) || p.unexpected(dev, d, r, &in) })
	if len(c.inputs) < before {
		reason = telemetry.EndRuleChanged
	}
	p.addInputs(dev, d, r, c)
	if r.NoData > 0 {
		p.addExpected(dev, d, r, c)
	} else {
		c.inputs = slices.DeleteFunc(c.inputs, func(in inputAge) bool { return !p.watches(dev, d, r, &in) })
	}
	var latest *inputAge
	lost := 0
	for i := range c.inputs {
		in := &c.inputs[i]
		if c.alert.ID == "" {
			in.heard = min(in.heard+p.outage, p.at.Now)
		}
		if p.advance(dev, d, r, in) >= p.limit(dev, r, in) {
			lost++
			if latest == nil || in.heard > latest.heard {
				latest = in
			}
		}
	}
	c.asking = false
	switch alerts := p.s.deps.Anomalies; {
	case lost == 0:
		if c.alert.ID != "" {
			alerts.EndRuleAlert(p.at, c.alert, p.at.Now, reason)
		}
		c.alert = anomalies.RuleAlert{}
	case lost <= c.lost, alerts.IsOpen(c.alert): // after an operator has closed the alert, only a further loss opens another
	case !p.open(dev, d, r, c, latest):
		return
	}
	c.lost = lost
}

// addInputs adds the series that have appeared, even if they have never had a valid value.
func (p *noDataPoll) addInputs(dev uint32, d *perDevice, r *installed, c *coverage) {
	add := func(n *seriesName) {
		if !r.needs(n) || !p.watches(dev, d, r, &inputAge{seriesName: n}) {
			return
		}
		i, found := slices.BinarySearchFunc(c.inputs, n.name, func(in inputAge, name string) int { return cmp.Compare(in.name, name) })
		if !found {
			c.inputs = slices.Insert(c.inputs, i, inputAge{seriesName: n, heard: p.at.Now})
		}
	}
	for i := range p.s.live.rows {
		add(p.s.live.rows[i].seriesName)
	}
	for i := range d.overrides {
		add(d.overrides[i].seriesName)
	}
}

// expects reports whether a device should have a sensor that has no series. The sensor must be declared,
// and the declaration or the rule must select its devices. Otherwise the rule would alert for every device of another kind.
func (p *noDataPoll) expects(dev uint32, d *perDevice, r *installed, n *seriesName) bool {
	if p.s.replaysWithoutExpectedSensors() || !p.s.hasSeries(dev) && p.s.deps.Anomalies.Gap(dev) == 0 {
		return false
	}
	reported := slices.ContainsFunc(p.s.live.rows, func(x row) bool { return n.covers(x.seriesName) })
	if reported || slices.ContainsFunc(d.overrides, func(o override) bool { return n.covers(o.seriesName) }) {
		return false
	}
	declared, selective := p.s.deps.Sensors.Declares(dev, n.name)
	return declared && (selective || r.devices != nil) && !reportsChanges(p.s.deps.Sensors.Of(dev, n.name))
}

// covers reports whether a name in a condition stands for a series.
func (n *seriesName) covers(series *seriesName) bool {
	return n.base == series.base && (n.tags == "" || n.tags == series.tags)
}

// hasSeries reports whether a device has reported any sensor. One that is only registered is not expected to have data.
func (s *State) hasSeries(dev uint32) bool {
	return s.deps.Devices.Sensors(dev) > 0 || len(s.deps.Texts.Of(dev)) > 0
}

// addExpected adds the declared sensors that have never had a value.
func (p *noDataPoll) addExpected(dev uint32, d *perDevice, r *installed, c *coverage) {
	for _, in := range r.inputs {
		if in.series == nil || !canBeLost(in) {
			continue
		}
		i, found := slices.BinarySearchFunc(c.inputs, in.series.name, func(x inputAge, name string) int { return cmp.Compare(x.name, name) })
		if !found && p.expects(dev, d, r, in.series) {
			c.inputs = slices.Insert(c.inputs, i, inputAge{seriesName: in.series, heard: p.at.Now})
		}
	}
}

// unexpected reports whether an input has never had a series, and is no longer expected to get one.
func (p *noDataPoll) unexpected(dev uint32, d *perDevice, r *installed, in *inputAge) bool {
	if p.s.replaysWithoutExpectedSensors() || in.stamp != 0 || p.s.live.exact(in.base, in.tags) != nil || d.findOverride(in.name) >= 0 {
		return false
	}
	return !p.expects(dev, d, r, in.seriesName)
}

// advance returns the time for which an input has had no valid value.
func (p *noDataPoll) advance(dev uint32, d *perDevice, r *installed, in *inputAge) int64 {
	now := p.at.Now
	source := p.s.live.exact(in.base, in.tags)
	switch {
	case source != nil && source.value.Time != in.stamp && r.accepts(source):
		in.stamp = source.value.Time
		if !p.s.deps.Anomalies.Imported(dev) {
			in.heard = now
		}
	case source != nil && source.ended:
		in.heard = max(in.heard, min(now, p.s.lastSeen(dev)))
	case r.schedule != nil && r.schedule.first(now, true) != now:
		in.heard = now
	case reportsChanges(p.s.deps.Sensors.Of(dev, in.name)) && p.fault(dev, d, r, in) == "":
		in.heard = now
	}
	return now - in.heard
}

func reportsChanges(d *sensor.Declaration) bool { return d.Type == sensor.Discrete && d.Interval == "" }

// accepts reports whether the rule can use the value of a series.
func (r *Rule) accepts(source *row) bool {
	return known(&source.value) && !source.deleted && (!source.value.IsText ||
		slices.ContainsFunc(r.inputs, func(in input) bool { return in.reads(source.seriesName) && (in.Text || !in.Number) }))
}

func (p *noDataPoll) limit(dev uint32, r *installed, in *inputAge) int64 {
	return cmp.Or(r.waitFor(p.s.deps.Sensors.Of(dev, in.name)), failedProbeWait)
}

// failedProbeWait applies to a rule without Spec.NoData, if its sensor declares no interval.
const failedProbeWait = 15 * minute

// waitFor returns the time after which a silent sensor is lost, or 0 for never.
func (r *Rule) waitFor(d *sensor.Declaration) int64 {
	if r.NoData == 0 && d.MaxHold() == 0 {
		return 0
	}
	return max(r.NoData.Microseconds(), noDataMin.Microseconds(), d.MaxHold())
}

// watchesByDefault reports whether a rule without Spec.NoData watches some of its inputs.
func (r *Rule) watchesByDefault() bool {
	return r.NoData == 0 && !r.IgnoresNoData && !r.Health && slices.ContainsFunc(r.inputs, canBeLost)
}

// watches reports whether the loss of an input is timed. Without Spec.NoData or a declared interval, silence says nothing, so
// the input has no state until it reports a fault.
func (p *noDataPoll) watches(dev uint32, d *perDevice, r *installed, in *inputAge) bool {
	return r.waitFor(p.s.deps.Sensors.Of(dev, in.name)) > 0 || p.fault(dev, d, r, in) != ""
}

// fault describes the readings that have replaced the valid ones of an input. It is "" if there are none.
func (p *noDataPoll) fault(dev uint32, d *perDevice, r *installed, in *inputAge) string {
	source := p.s.live.exact(in.base, in.tags)
	switch i := d.findOverride(in.name); {
	case i >= 0 && d.overrides[i].bad:
		return "it reports invalid values"
	case source == nil || source.deleted:
		return ""
	case !r.accepts(source):
		return "it reports a text instead of a number"
	case p.s.absent(dev, source):
		return "it reports null or an error code"
	}
	return ""
}

func (p *noDataPoll) cause(dev uint32, d *perDevice, r *installed, in *inputAge) string {
	switch fault := p.fault(dev, d, r, in); {
	case fault != "":
		return fault
	case in.stamp == 0 && !p.s.replaysWithoutExpectedSensors() && p.s.lastSeen(dev) > in.heard:
		return "it has never had a valid value"
	case d.planned:
		return "the device sends readings for the future"
	case p.s.lastSeen(dev) <= in.heard:
		return "the device is silent"
	}
	return "the device sends only other sensors or earlier readings"
}

// open reports false if the alert has to wait.
func (p *noDataPoll) open(dev uint32, d *perDevice, r *installed, c *coverage, in *inputAge) bool {
	alerts, now := p.s.deps.Anomalies, p.at.Now
	if p.room == 0 || now < alerts.MaintenanceUntil(dev) {
		return false
	}
	if alerts.Relayed(dev) && !p.contact.proves(in.heard, p.limit(dev, r, in)) {
		c.asking = true
		return false
	}
	none := math.NaN()
	age := duration.Approximate(time.Duration(now-in.heard) * time.Microsecond)
	alert, opened := alerts.OpenRuleAlert(p.at, telemetry.Anomaly{
		Kind: telemetry.AlertRule, Rule: r.Name, Cause: anomalies.CauseNoData, Severity: r.Severity,
		Device: p.s.id(dev), Sensor: in.name, Opened: now, Value: none, Expected: none, Low: none, High: none,
		Detail: fmt.Sprintf("no data from %s for %s: %s", in.name, age, p.cause(dev, d, r, in)),
	}, false)
	if opened {
		c.alert = alert
		p.room--
	}
	return opened
}
