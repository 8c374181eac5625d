package rules

import (
	"cmp"
	"math"
	"slices"

	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/filter"
	"github.com/sluice-iot/sluice/telemetry/block"
)

// Readings that are older than the latest one are collected in any order, and replayed when they stop coming.

const (
	// backlogMax readings of a device are nine hours at one per second. A longer backlog is replayed in overlapping parts.
	backlogMax = 1 << 15
	// shardBacklogMax readings take about 32 MB. Beyond it, each device keeps up to crowdedBacklogMax.
	shardBacklogMax   = 1 << 19
	crowdedBacklogMax = 128
	// backlogPerTick readings keep one entry to some tens of milliseconds.
	backlogPerTick = 1 << 16

	backlogPause    = 2 * second  // without late readings, before a replay
	backlogPatience = 20 * second // for the rest of an incomplete excursion
	backlogDelayMax = minute      // of a replay while readings keep coming
	backlogKept     = 90 * minute // for further pieces
)

// lateReading is a reading of a backlog.
type lateReading struct {
	*seriesName
	value filter.Latest
	live  bool // it was the latest value when a late reading arrived
}

type backlog struct {
	liveTimes  []int64 // of the messages that preceded the first late reading, ascending
	readings   []lateReading
	received   int64 // of the latest late reading
	time       int64 // the device's time of that reading
	waiting    int64 // receive time of the first reading that has not been replayed, or 0
	due        int64 // of the next replay, or 0
	behind     int64 // receive time since which the device has sent only late readings, or 0
	pace       pace
	descending bool  // older readings have followed newer ones
	cut        int64 // the shortest period that remained when readings were dropped, or 0
}

// pace recognizes a clock that is behind: unlike that of a backlog, its lag stays the same.
type pace struct{ received, lag int64 }

// paceTime is how long a lag must stay the same.
const paceTime = 30 * second

func paceOf(e *block.Entry) pace { return pace{e.Received, e.Received - e.Time} }

func (p pace) matches(e *block.Entry) bool {
	drift := paceOf(e).lag - p.lag
	return p.received != 0 && max(drift, -drift) <= 2*second+(e.Received-p.received)/100
}

func (p pace) confirms(e *block.Entry) bool { return p.matches(e) && e.Received-p.received >= paceTime }

func (p *pace) follow(e *block.Entry) {
	if !p.matches(e) {
		*p = paceOf(e)
	}
}

func (s *State) setBacklog(b *backlog, list []lateReading) {
	s.backlogSize += len(list) - len(b.readings)
	b.readings = list
}

func (s *State) dropBacklog(d *perDevice) {
	if d.backlog != nil {
		s.setBacklog(d.backlog, nil)
		d.backlog = nil
	}
}

// addBacklog collects a reading that is older than latest. An agent leaves that to the cluster.
func (s *State) addBacklog(dev uint32, n *seriesName, e *block.Entry, v, latest filter.Latest) {
	d := s.devices.At(dev)
	if d.backlog == nil {
		d.backlog = &backlog{}
		if !s.inAgent() {
			d.backlog.liveTimes = s.deps.RecentTimes(dev)
		}
	}
	b := d.backlog
	b.pace.follow(e)
	if b.received = e.Received; s.inAgent() {
		return
	}
	list := b.readings
	b.descending = b.descending || len(list) > 0 && v.Time < list[0].value.Time
	list = append(list, lateReading{seriesName: n, value: v})
	same := func(x lateReading) bool { return x.live && x.value.Time == latest.Time && x.name == n.name }
	if known(&latest) && !slices.ContainsFunc(list[max(0, len(list)-crowdedBacklogMax):], same) {
		list = append(list, lateReading{n, latest, true})
	}
	s.setBacklog(b, list)
	b.time = v.Time
	b.waiting, b.behind = cmp.Or(b.waiting, e.Received), cmp.Or(b.behind, e.Received)
	b.due = min(e.Received+backlogPause, b.waiting+backlogDelayMax)
}

// EndSkipped implements readings.SkipObserver. It replays a backlog that has reached its limit, and keeps the half that
// is closest to the latest arrival.
func (s *State) EndSkipped(at device.At, dev uint32) {
	b := s.of(dev).backlog
	if b == nil || len(b.readings) < backlogMax && (s.backlogSize < shardBacklogMax || len(b.readings) < crowdedBacklogMax) {
		return
	}
	s.replayBacklog(at, dev, false)
	list := b.readings
	if half := len(list) / 2; b.time < list[half].value.Time {
		list = list[:half+1]
	} else {
		list = list[half:]
	}
	s.setBacklog(b, slices.Clone(list))
	if list = slices.DeleteFunc(list, func(x lateReading) bool { return x.live }); len(list) > 0 {
		b.cut = min(cmp.Or(b.cut, math.MaxInt64), list[len(list)-1].value.Time-list[0].value.Time+1)
	}
}

func (b *backlog) deadline() int64 {
	if b == nil {
		return math.MaxInt64
	}
	return cmp.Or(b.due, b.received+backlogKept)
}

// tickBacklogs replays the backlogs that are due, the longest waiting first.
func (s *State) tickBacklogs(at device.At, devices []uint32) {
	var due []uint32
	deadline := func(dev uint32) int64 { return s.devices.Peek(dev).backlog.deadline() }
	for _, dev := range devices {
		if at.Now >= deadline(dev) {
			due = append(due, dev)
		}
	}
	slices.SortStableFunc(due, func(a, b uint32) int { return cmp.Compare(deadline(a), deadline(b)) })
	budget := backlogPerTick
	for _, dev := range due {
		switch d := s.devices.At(dev); {
		case d.backlog.due == 0:
			s.dropBacklog(d)
		case budget > 0:
			b := d.backlog
			budget -= len(b.readings)
			end := min(b.received+backlogPatience, b.waiting+5*backlogDelayMax)
			if s.replayBacklog(at, dev, at.Now < end) {
				b.due, b.waiting = 0, 0
			} else {
				b.due = end
			}
		}
	}
}

// replayBacklog raises the past alerts of a device. If patient, it leaves out incomplete ones, and reports whether there were none.
func (s *State) replayBacklog(at device.At, dev uint32, patient bool) (complete bool) {
	d := s.load(dev)
	b := d.backlog
	slices.SortStableFunc(b.readings, func(x, y lateReading) int {
		return cmp.Or(cmp.Compare(x.value.Time, y.value.Time), cmp.Compare(x.name, y.name))
	})
	s.setBacklog(b, slices.CompactFunc(b.readings, func(x, y lateReading) bool { return x.name == y.name && x.value == y.value }))
	if s.deps.Anomalies.Muted(s.id(dev)) || b.received < s.deps.Anomalies.MaintenanceUntil(dev) {
		return true
	}
	complete = true
	gapMax, ranges := b.gapMax(), b.ranges(s.live.rows)
	for _, r := range s.index.rules {
		if r.polled || !d.cache.selected.has(r.number) {
			continue
		}
		values := s.deviceInputs(dev, r.Rule)
		if !r.mayHold(ranges, values) {
			continue
		}
		p := newReplay(r.Rule, s.id(dev), values)
		p.seriesTracks = s.live.seriesTracks
		p.sensors, p.dev = s.deps.Sensors, dev
		b.replay(p, s.live.rows, gapMax, func(a Alert, whole bool) {
			if whole || !patient {
				s.raisePast(at, d, r, &a)
			} else {
				complete = false
			}
		})
	}
	return complete
}

// raisePast lists an alert of a backlog, unless the event is known.
func (s *State) raisePast(at device.At, d *perDevice, r *installed, a *Alert) {
	if i, found := s.findSeries(d, r, a.tags); found && d.tracks[i].phase >= firing {
		opened := d.tracks[i].alert.Opened
		if a.Closed = min(a.Closed, opened); (span{opened, math.MaxInt64}).repeats(a) {
			return
		}
	}
	h := d.seriesHistory(r, a.tags)
	if i := h.find(a); i >= 0 {
		known := h.spans[i] // it grows, because the next part of a long backlog may overlap only this one
		h.spans = slices.Delete(h.spans, i, i+1)
		d.remember(r, a.tags, min(a.Opened, known.opened), max(a.Closed, known.closed))
		return
	}
	record := r.record(a.Device, a.Opened, &a.Cause)
	record.Backlog = true
	alert, ok := s.deps.Anomalies.OpenRuleAlert(at, record, false)
	if !ok {
		r.counters.Missed++
		d.history(r).missed = true
		return
	}
	s.deps.Anomalies.CloseRuleAlert(at, alert, a.Closed)
	d.remember(r, a.tags, a.Opened, a.Closed)
}
