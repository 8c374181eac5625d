package rules

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/sluice-iot/sluice/internal/features/alerts/alertlog"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/filter"
	"github.com/sluice-iot/sluice/shard/device/sensor"
	"github.com/sluice-iot/sluice/telemetry"
)

const askCoverage = 'c'

// CoverageQuery compares how the devices of a shard are protected now and under other settings. A rule covers a device if it selects
// it, and its condition can hold for valid readings of the device's sensors. The response is a Coverage, as JSON.
type CoverageQuery struct {
	Changes []Change          // of rules
	Sensors map[string]string // all future declarations; nil if they stay
	// Routes has the matchers of all receivers, now and in the future.
	Routes, NextRoutes []alertlog.Matcher
	Rerouted           bool // they differ

	// These are by device.
	Groups     map[string]string            // the future telemetry.FleetGroup
	Attributes map[string]map[string]string // all future attributes
	Lost       map[string][]string          // the series that are no longer stored

	Now  int64
	From uint32 // Coverage.Next of the previous response
}

// Encode returns the query.
func (q *CoverageQuery) Encode() []byte {
	text, _ := json.Marshal(q) // strings and finite numbers always encode
	return append([]byte{askCoverage}, text...)
}

// Coverage has the losses of some of a shard's devices.
type Coverage struct {
	Rules    map[string]*Losses // by present name
	Invalid  Tally              // series whose latest value becomes invalid
	Unrouted Tally              // devices whose anomalies reach no receiver any more
	Next     uint32             // 0 after the last device
}

// Losses counts the devices that a rule has covered, by the reason why it no longer protects them. A device that another rule on the
// same sensors takes over is not counted.
type Losses struct {
	Unselected Tally // the rule is deleted, or does not select them
	Unread     Tally // an input is missing, or no longer stored
	Invalid    Tally // a declaration excludes the latest value, or all values for which the condition holds
	Unrouted   Tally // their alerts reach no receiver any more
}

// Add adds the losses of other devices.
func (c *Coverage) Add(other *Coverage) {
	c.Invalid.add(other.Invalid)
	c.Unrouted.add(other.Unrouted)
	for name, more := range other.Rules {
		l := c.of(name)
		l.Unselected.add(more.Unselected)
		l.Unread.add(more.Unread)
		l.Invalid.add(more.Invalid)
		l.Unrouted.add(more.Unrouted)
	}
}

func (c *Coverage) of(rule string) *Losses {
	if c.Rules == nil {
		c.Rules = map[string]*Losses{}
	}
	if c.Rules[rule] == nil {
		c.Rules[rule] = &Losses{}
	}
	return c.Rules[rule]
}

// comparer evaluates the devices of a shard in two worlds, and changes nothing.
type comparer struct {
	*CoverageQuery
	shard     *State
	old, next world
	successor []int // by the number of a rule in old, its number in next or -1
	names     seriesNames
	series    []reported // of the device at hand
	gained    []int      // see findGained
	result    Coverage
}

// edited is a device with other attributes.
type edited struct {
	filter.Device
	attributes map[string]string
}

func (d edited) Attribute(key string) (string, bool) {
	value, ok := d.attributes[key]
	return value, ok
}

func (s *State) answerCoverage(lock sync.Locker, request []byte) ([]byte, error) {
	c := &comparer{CoverageQuery: &CoverageQuery{}, shard: s, names: seriesNames{}}
	err := json.Unmarshal(request, c.CoverageQuery)
	if err == nil {
		err = c.prepare(lock)
	}
	if err != nil {
		return nil, fmt.Errorf("%w: coverage of rules: %w", device.ErrInvalid, err)
	}
	if len(c.Changes) > 0 || c.Sensors != nil || c.Rerouted {
		c.visitAll(lock)
		return json.Marshal(c.result)
	}
	ids := slices.Concat(slices.Collect(maps.Keys(c.Groups)), slices.Collect(maps.Keys(c.Attributes)), slices.Collect(maps.Keys(c.Lost)))
	slices.Sort(ids)
	for _, id := range slices.Compact(ids) {
		lock.Lock()
		if dev, known := s.deps.Devices.Find(id); known {
			c.visit(dev)
		}
		lock.Unlock()
	}
	return json.Marshal(c.result)
}

func (c *comparer) prepare(lock sync.Locker) error {
	s := c.shard
	lock.Lock()
	installed := s.index.versions
	var declarations map[string]string
	if s.deps.Sensors != nil {
		declarations = s.deps.Sensors.Documents()
	}
	lock.Unlock()
	c.old.init(s, s.deps.Device, declarations, c.Routes)
	if c.Sensors != nil {
		declarations = c.Sensors
	}
	c.next.init(s, c.futureDevice, declarations, c.NextRoutes)
	replaced := map[string]int{}
	for _, change := range c.Changes {
		replaced[change.Installed] = -1
		if change.Text == "" {
			continue
		}
		r, err := ParseAny(change.Name, change.Text)
		if err != nil {
			return err
		}
		replaced[change.Installed] = c.next.add(r)
	}
	for _, r := range installed {
		c.old.add(r)
		number, changes := replaced[r.Name]
		if !changes {
			number = c.next.add(r)
		}
		c.successor = append(c.successor, number)
	}
	return nil
}

func (c *comparer) futureDevice(dev uint32) filter.Device {
	d := c.shard.deps.Device(dev)
	if attributes, changes := c.Attributes[c.shard.id(dev)]; changes {
		return edited{d, attributes}
	}
	if groups, changes := c.Groups[c.shard.id(dev)]; changes {
		return regrouped{d, groups}
	}
	return d
}

func (c *comparer) visitAll(lock sync.Locker) {
	c.result.Next = c.From
	for start := time.Now(); ; time.Sleep(reviewRest) {
		lock.Lock()
		total := c.shard.deps.Devices.Devices.Len()
		for began := time.Now(); c.result.Next < total && time.Since(began) < reviewSlice; {
			for end := min(c.result.Next+reviewBatch, total); c.result.Next < end; c.result.Next++ {
				c.visit(c.result.Next)
			}
		}
		lock.Unlock()
		if c.result.Next >= total {
			c.result.Next = 0
			return
		}
		if c.result.Next > c.From && time.Since(start) >= reviewPage {
			return
		}
	}
}

func (c *comparer) visit(dev uint32) {
	id := c.shard.id(dev)
	if id == "" || c.shard.deps.Anomalies.Muted(id) {
		return
	}
	_, moves := c.Groups[id]
	moves = moves || c.Attributes[id] != nil
	c.loadSeries(dev)
	c.old.load(dev, c.series, nil)
	c.next.load(dev, c.series, c.Lost[id])
	c.findGained()
	redeclared := c.compareSeries(id)
	if (moves || c.Rerouted) && c.old.routesAnomalies() && !c.next.routesAnomalies() {
		c.result.Unrouted.add(Tally{1, id})
	}
	for _, number := range c.old.selected {
		next := c.successor[number]
		r := &c.old.rules[number]
		if next >= 0 && c.next.rules[next].Rule == r.Rule && !moves && !redeclared && !c.Rerouted && c.Lost[id] == nil {
			continue
		}
		if tally := c.loss(r, next); tally != nil {
			tally.add(Tally{1, id})
		}
	}
}

// loss returns the tally that counts the device at hand, or nil if a rule protects it as before.
func (c *comparer) loss(r *worldRule, successor int) *Tally {
	var next *worldRule
	if _, selected := slices.BinarySearch(c.next.selected, successor); selected {
		next = &c.next.rules[successor]
	}
	if next != nil && c.next.covers(next, c.Now) {
		if c.next.routes(next) || !c.old.routes(r) || !c.old.covers(r, c.Now) || c.takenOver(r) {
			return nil
		}
		return &c.result.of(r.Name).Unrouted
	}
	if !c.old.covers(r, c.Now) || c.takenOver(r) {
		return nil
	}
	switch losses := c.result.of(r.Name); {
	case next == nil:
		return &losses.Unselected
	case !c.next.hasInputs(next):
		return &losses.Unread
	default:
		return &losses.Invalid
	}
}

// takenOver reports whether a rule on the same sensors covers the device at hand, and has not done so before.
func (c *comparer) takenOver(lost *worldRule) bool {
	return slices.ContainsFunc(c.gained, func(number int) bool {
		r := &c.next.rules[number]
		if !slices.Equal(r.sensorKeys, lost.sensorKeys) || r.Health != lost.Health || acts(lost.Rule) && !acts(r.Rule) {
			return false
		}
		return c.next.covers(r, c.Now) && (c.next.routes(r) || !c.old.routes(lost))
	})
}

// findGained lists the rules that select the device at hand only in the future.
func (c *comparer) findGained() {
	c.gained = append(c.gained[:0], c.next.selected...)
	for _, number := range c.old.selected {
		if i, found := slices.BinarySearch(c.next.selected, c.successor[number]); found {
			c.gained[i] = -1
		}
	}
	c.gained = slices.DeleteFunc(c.gained, func(number int) bool { return number < 0 })
}

func acts(r *Rule) bool { return r.OnOpen != nil || r.OnClear != nil }

func (c *comparer) loadSeries(dev uint32) {
	deps := &c.shard.deps
	c.series = c.series[:0]
	for n := range deps.Devices.EachSeries(dev) {
		if series := deps.Devices.Series.Peek(n); series.Known {
			c.series = append(c.series, reported{seriesName: c.names.parse(deps.Devices.Names()[series.Sensor]), value: series.Value})
		}
	}
	texts := deps.Texts.Of(dev)
	for i := range texts {
		c.series = append(c.series, reported{seriesName: c.names.parse(texts[i].Name), isText: true})
	}
}

// compareSeries counts the latest values that become invalid, and reports whether a declaration of the device may differ.
func (c *comparer) compareSeries(id string) (redeclared bool) {
	for i, series := range c.series {
		before, after := c.old.declared[i], c.next.declared[i]
		if !series.isText && before.Allows(series.value) && !after.Allows(series.value) {
			c.result.Invalid.add(Tally{1, id + " " + series.name})
		}
		redeclared = redeclared || after.Restricts() && !sameValidity(before, after)
	}
	return redeclared
}

func sameValidity(a, b *sensor.Declaration) bool {
	same := func(x, y *float64) bool { return x == y || x != nil && y != nil && *x == *y }
	return same(a.Min, b.Min) && same(a.Max, b.Max) && slices.Equal(a.ErrorCodes, b.ErrorCodes)
}

// groupsOf returns the groups of a device, as alerts have them.
func groupsOf(d filter.Device) string {
	groups, _ := d.Attribute(telemetry.FleetGroup)
	return groups
}
