package readings

import (
	"slices"

	"github.com/sluice-iot/sluice/internal/lib/mutate"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/telemetry"
	"github.com/sluice-iot/sluice/telemetry/block"
)

// Applied is what a block has brought to the store.
type Applied struct {
	Messages [telemetry.Lanes]uint32 // applied
	Rows     [telemetry.Lanes]uint32 // readings that become rows
	Marks    []Mark                  // one per reading of the block, in its order, then changes of attributes, then Amendments
	Again    bool                    // some of the rows may be repeats, see Mark.Again
	Block    *block.Block            // decoded, until the next one is applied
	// Outcomes has one for each message of the block; nil if all were applied. It is Unknown for a part that was skipped.
	Outcomes []telemetry.Outcome
}

// scratch is memory reused from block to block.
type scratch struct {
	block   block.Block
	ahead   ahead
	devices []uint32 // block dictionary -> registry
	sensors []uint32
	salts   []uint64 // of the block's sensors: hash of the name
	message message
	hashes  []uint64
	seen    []bool
	series  []uint32              // of the message's readings
	numbers []float64             // of the block's readings
	deleted []*telemetry.Deletion // of its devices; empty if there is none in the shard
	changes []Mark                // of attributes, by the block

	keys       []key // of the block's sensors; empty if none is marked
	amendments Amendments
	loss       *Loss           // of the current message
	hinted     bool            // the block has hints
	spellings  []block.Reading // the hints of that kind of the current message
	typed      bool            // a declaration has a data type

	observed bool     // the Observer follows this block
	told     bool     // it has heard of a reading of this message
	skipped  Observer // set once it has heard of one

	declared    bool // the shard has Declarations
	clockBehind bool // see ApplyMessage

	late []*Mark // of the message's readings that are older than the newest of their series
}

// ApplyBlock applies a block of telemetry. It has brought something to the store if ok.
func (s *State) ApplyBlock(at device.At, data []byte) (res Result, p Applied, ok bool) {
	h, err := block.ParseHeader(data)
	if err != nil || h.Namespace != device.Namespace || h.Shard != s.shard {
		return Result{Status: StatusInvalid}, p, false
	}
	if res, ok := s.origins.admit(h.Origin, h.Epoch, h.Seq); !ok {
		return res, p, false
	}
	b := &s.scratch.block
	if err := b.Decode(data); err != nil {
		return s.reject(at, &block.Part{Origin: h.Origin, Epoch: h.Epoch, Seq: h.Seq}), p, false
	}
	s.beginBlock(b, &p)
	res = s.applyPart(at, b, &b.Parts[0], &p)
	s.endBlock(&p)
	return res, p, p.Block != nil
}

// reject skips an invalid block for good, so that the blocks behind it can pass.
func (s *State) reject(at device.At, part *block.Part) Result {
	a := answer{Result: Result{Status: StatusInvalid, Index: at.Index}}
	s.origins.record(part.Origin, part.Epoch, part.Seq, a)
	return a.Result
}

// numbers converts the values of a part to float64, and reports whether the part keeps to
// the bounds that the state relies on. No entry may crash a replica, because it would
// crash all of them, after every restart.
func (s *State) numbers(b *block.Block, part *block.Part) bool {
	for i := part.Messages.From; i < part.Messages.To; i++ {
		r := b.Messages[i].Readings
		if r.To-r.From > telemetry.SensorsMax {
			return false
		}
		for k := r.From; k < r.To; k++ {
			x := b.Readings[k].Value.Float64()
			if x-x != 0 {
				return false // not finite: no scanner lets one pass, and no detector could forget it
			}
			s.scratch.numbers[k] = x
		}
	}
	return true
}

func (s *State) beginBlock(b *block.Block, p *Applied) {
	s.mapDictionaries(b)
	s.attributes.Begin(b)
	s.scratch.observed = s.Observer != nil && s.Observer.Observes()
	s.scratch.declared = s.Declarations != nil && !s.Declarations.Empty()
	s.scratch.typed = s.scratch.declared && s.Declarations.HasDataTypes()
	p.Marks = make([]Mark, len(b.Readings))
	s.scratch.changes, s.scratch.amendments = s.scratch.changes[:0], s.scratch.amendments[:0]
	s.scratch.numbers = slices.Grow(s.scratch.numbers[:0], len(b.Readings))[:len(b.Readings)]
	s.scratch.ahead.begin(b, s.devices)
}

func (s *State) endBlock(p *Applied) {
	if s.history && len(s.scratch.changes) > 0 {
		p.Marks = slices.Concat(p.Marks, s.scratch.changes) // append would double the memory of retained blocks
	}
	p.Marks = append(p.Marks, s.scratch.amendments...)
}

// applyPart applies a part that is next in the sequence of its origin.
func (s *State) applyPart(at device.At, b *block.Block, part *block.Part, p *Applied) Result {
	if !s.numbers(b, part) {
		p.skip(b, part)
		return s.reject(at, part)
	}
	p.Block = b
	a, allApplied := answer{Result: Result{Status: StatusApplied, Index: at.Index}}, true
	for i := part.Messages.From; i < part.Messages.To; i++ {
		e := &b.Messages[i]
		a.received = e.Received
		s.scratch.ahead.to(e.Device, s)
		if o := s.applyMessage(at, part.Origin, int(i), b, p); o == telemetry.Applied {
			s.Counts.Applied++
			p.Messages[LaneOf(e)]++
		} else {
			allApplied = false
			p.setOutcome(b, i, o)
		}
		if loss := s.scratch.loss; loss != nil {
			loss.Message = i - part.Messages.From
			a.Losses = append(a.Losses, *loss)
			s.scratch.loss = nil
		}
	}
	if !allApplied {
		a.Outcomes = p.Outcomes[part.Messages.From:part.Messages.To]
	}
	s.origins.record(part.Origin, part.Epoch, part.Seq, a)
	return a.Result
}

// mapDictionaries prepares the resolution of the block's names, each when it is
// first needed: a block in which all messages of a device go to quarantine must
// not create the device, and a repeat creates no series.
func (s *State) mapDictionaries(b *block.Block) {
	m := &s.scratch
	m.devices = refill(m.devices, len(b.Devices), device.None)
	m.sensors = refill(m.sensors, len(b.Sensors), device.None)
	m.classify(b.Sensors)
	m.deleted = m.deleted[:0]
	if s.devices.Deleted.Len() > 0 {
		for _, id := range b.Devices {
			m.deleted = append(m.deleted, s.devices.Deleted.Of(id))
		}
	}
}

func refill[T any](s []T, n int, v T) []T {
	s = s[:0]
	for range n {
		s = append(s, v)
	}
	return s
}

func (s *State) applyMessage(at device.At, origin string, pos int, b *block.Block, p *Applied) telemetry.Outcome {
	e := &b.Messages[pos]
	s.scratch.spellings = nil
	if s.scratch.hinted {
		s.cutHints(at.Level, e, b, p)
	}
	if (e.Quarantined >= 0 || !s.devices.Budget.Allows(device.FleetGrowth)) && s.Refuses(b, e) {
		return refuse(e, p)
	}
	if e.Dup != (telemetry.DupKey{}) && !replaysWithoutRetryHorizon(at.Level) {
		if e.Retry && !e.Relayed && b.PacketOf(e) == nil && s.dups.beyondHorizon(e.Dup, e.Received) {
			refuse(e, p)
			return telemetry.Unknown // a sender that still waits sends it again
		}
		s.dups.advanceHorizon(e.Received)
	}
	if e.Dup != (telemetry.DupKey{}) && s.repeats(b, e, arrival{origin, at.Index, e.Received}) && !mutate.On(mutate.NoDedup) {
		return s.repeated(e, p)
	}
	if e.Quarantined >= 0 {
		s.Counts.Quarantined++
		before := s.quarantine.Bytes()
		s.quarantine.AddAt(at, b, e)
		s.devices.Budget.Charge(s.quarantine.Bytes() - before)
		return telemetry.Quarantined
	}
	if len(s.scratch.deleted) > 0 {
		if d := s.scratch.deleted[e.Device]; d != nil {
			if outcome, settled := s.afterDeletion(at, d, e, b, p); settled {
				return outcome
			}
		}
	}
	dev := s.scratch.devices[e.Device]
	if dev == device.None {
		id, hash, known := b.Devices[e.Device], s.scratch.ahead.hashes[e.Device], false
		if dev, known = s.devices.FindHashed(id, hash); !known {
			if id == "" && !replaysWithoutPlaceholders(at.Level) { // the placeholder of a message that the leader refused
				return refuse(e, p)
			}
			if s.scratch.hinted && s.onlyEnds(e, b) { // the clearing of a retained message must not create its device
				return s.repeated(e, p)
			}
			if s.discards(id, e) {
				return s.discard(at, id, e, p)
			}
			dev = s.devices.AddHashed(id, hash, e.Received)
		}
		s.scratch.devices[e.Device] = dev
	}
	if m := b.BridgedOf(e); m != nil && !replaysWithoutBridgedRepeats(at.Level) && s.replayed(dev, m, e, b) {
		return s.repeated(e, p)
	}
	w := s.windows.At(dev)
	again := !e.NoTime && w.passedBy(e.Time, e.Received)
	mayTie, lastSeen := again || w.mayHold(e.Time), s.devices.Devices.Peek(dev).LastSeen
	if !s.identify(w, s.windows.Viewed(dev), e, b, p) {
		s.Counts.Duplicate++
		return telemetry.Duplicate
	}
	s.devices.Changed(at.Index, dev)
	switch {
	case e.Derived: // the device has sent nothing
	case e.Quiet:
		s.anomalies.HeardHistory(dev)
		s.devices.Seen(dev, e.Received)
	default:
		s.anomalies.Heard(at, dev, s.devices.Devices.Peek(dev).LastSeen, e.Received, LaneOf(e) == telemetry.LaneLate)
		if e.Relayed {
			s.anomalies.HeardRelayed(dev, e.Time)
		}
		s.devices.Seen(dev, e.Received)
	}
	if !replaysWithoutFullNames(at.Level) {
		s.FullNames.Observe(dev, e, b)
	}
	s.attributes.Observe(at, dev, e, b, s.changed)
	if s.attributes.Ignored() {
		s.scratch.loss = &Loss{}
	}
	if s.attributes.Ignored() && !s.quarantine.NearlyFull() {
		s.quarantine.NoteAt(at, s.devices.Devices.Peek(dev).ID, e.Received, reasonAttributes)
	}
	s.applyReadings(at, pos, dev, again, e, b, p)
	if mayTie {
		s.keepOrder(&at, pos, dev, e, lastSeen)
	}
	if s.Tombstones.MayCover(e.Received) {
		s.keepVisible(pos, e, b)
	}
	return telemetry.Applied
}

// repeated settles a redelivery that was recognised by its key. It counts as a duplicate.
// If the message was quarantined the first time, the answer says so again.
func (s *State) repeated(e *block.Entry, p *Applied) telemetry.Outcome {
	s.Counts.Duplicate++
	for i := e.Readings.From; i < e.Readings.To; i++ {
		p.Marks[i].flags |= markDrop
	}
	if e.Quarantined >= 0 {
		return telemetry.Quarantined
	}
	return telemetry.Duplicate
}

// identify compares the message with the device's window, marks the readings
// that are repeats, and remembers the new ones. It reports whether the message
// brings anything new; a message without readings always does, unless it is a
// marked retry, which applyMessage has already looked at.
func (s *State) identify(w *window, shared bool, e *block.Entry, b *block.Block, p *Applied) bool {
	readings := b.ReadingsOf(e)
	if len(readings) == 0 {
		return true
	}
	m, c := &s.scratch.message, &s.codec
	m.time, m.received = e.Time, e.Received
	if len(m.readings) != len(readings) {
		m.readings = refill(m.readings, len(readings), reading{})
	}
	kept, salts := m.readings, s.scratch.salts
	for i := range readings {
		kept[i] = readingOf(salts[readings[i].Sensor], readings[i].Value)
	}
	if len(s.scratch.keys) > 0 {
		for i := range readings {
			m.readings[i] = s.scratch.readingOf(&readings[i])
		}
	}
	if !w.mayHold(e.Time) {
		w.push(c, m, shared)
		return true
	}
	hashes := s.scratch.hashes[:0]
	for _, r := range m.readings {
		hashes = append(hashes, r.identity())
	}
	s.scratch.hashes = hashes
	seen := refill(s.scratch.seen, len(readings), false)
	s.scratch.seen = seen
	if !w.repeated(c, e.Time, hashes, seen) || mutate.On(mutate.NoDedup) {
		w.push(c, m, shared)
		return true
	}
	fresh := m.readings[:0]
	for i, repeat := range seen {
		if repeat {
			p.Marks[int(e.Readings.From)+i].flags |= markDrop
		} else {
			fresh = append(fresh, m.readings[i])
		}
	}
	if len(fresh) == 0 {
		return false
	}
	m.readings = fresh
	s.Counts.Repeats += uint64(len(readings) - len(fresh))
	w.push(c, m, shared)
	return true
}

// lateAfter is how long before its receipt a reading must have been measured to be late. It
// cannot be changed for entries that are in the log, because all replicas must decide alike.
const lateAfter = 10 * 60 * 1_000_000 // microseconds

// LaneOf is the lane of a message's rows. A message without readings counts as live.
func LaneOf(e *block.Entry) telemetry.Lane {
	if !e.NoTime && e.Readings.To > e.Readings.From && e.Time < e.Received-lateAfter {
		return telemetry.LaneLate
	}
	return telemetry.LaneLive
}

// qualityOf returns the bits that all rows of a message have.
func (s *State) qualityOf(at *device.At, e *block.Entry) (q telemetry.Quality) {
	if e.Quiet && !replaysWithoutImportFlag(at.Level) && s.HasConsumers() {
		q |= telemetry.QualityImported
	}
	if e.NoTime {
		q |= telemetry.QualityReceiptTime
	}
	if e.ClockUnset {
		q |= telemetry.QualityClockUnset
	}
	if e.Time > e.Received+FutureMax && !s.scratch.clockBehind {
		q |= telemetry.QualityFuture
	}
	return q
}

// applyReadings scores what is new and moves the latest values. again says that the window no longer knows
// whether the message is a repeat.
func (s *State) applyReadings(at device.At, pos int, dev uint32, again bool, e *block.Entry, b *block.Block, p *Applied) {
	s.prefetchObserver(dev, 2)
	base := s.qualityOf(&at, e)
	future := base&telemetry.QualityFuture != 0
	rows := uint32(0)
	if (len(s.scratch.keys) > 0 || s.scratch.typed) && !replaysWithoutHints(at.Level) {
		s.keepTypes(dev, e, b, p)
		rows = s.endValuesBelow(dev, future, e, b, p)
	}
	if !future {
		s.findSeries(dev, e, b, p)
		s.anomalies.Edge.Observe(&at, dev, e, s.scratch.series)
	}
	s.Counts.Nulls += uint64(e.Nulls)
	s.anomalies.Begin()
	lane, flags := LaneOf(e), byte(0)
	if again {
		flags = markAgain
	}
	var latest *Mark // of the series that came first in the message last
	series, late := device.None, s.scratch.late[:0]
	marks, readings := p.Marks[e.Readings.From:e.Readings.To], b.ReadingsOf(e)
	for i := range marks {
		k := &marks[i]
		if sensor := readings[i].Sensor; k.Stored() && s.isAbsent(sensor) && !s.scratch.keys[sensor].IsEnded() && (future || !s.endValue(dev, s.scratch.keys[sensor].Sensor, e)) {
			*k = Dropped
		}
		if !k.Stored() {
			continue
		}
		rows++
		k.Lane, k.Quality, k.flags = lane, base, k.flags|flags
		if readings[i].Value.Kind == telemetry.KindBool {
			k.Quality |= telemetry.QualityBool
		}
		if s.scratch.marked(readings[i].Sensor) {
			s.applyMarked(dev, e, e.Readings.From+uint32(i), b, k)
			continue
		}
		if s.scratch.declared && !future && s.isErrorCode(s.scratch.series[i], s.scratch.numbers[int(e.Readings.From)+i]) {
			s.endNumber(s.scratch.series[i], e.Time)
			continue
		}
		if s.scratch.observed && (future || s.outdated(s.scratch.series[i], e.Time)) {
			s.skip(dev, e, b, e.Readings.From+uint32(i), k)
		}
		if future {
			continue
		}
		switch n, x := s.scratch.series[i], s.scratch.numbers[int(e.Readings.From)+i]; {
		case n == device.None:
			k.Quality |= telemetry.QualityWarmup
		case e.Derived || s.devices.Series.Peek(n).Derived():
			s.moveLatest(&at, n, e.Time, x, k)
		case s.score(&at, n, e.Time, x, k):
			latest, series = k, n
		default:
			late = append(late, k)
		}
	}
	p.Rows[lane] += rows
	p.Again = p.Again || again && rows > 0
	if score, alone := s.anomalies.Finish(at, pos, dev, e); alone {
		latest.Score = score
		if r := s.devices.Series.At(series); r.Time == e.Time {
			r.SetScore(score)
		}
	}
	if len(late) > 0 {
		s.scoreBacklog(at, pos, dev, again, e, late)
	}
	if s.scratch.observed {
		s.endObserved(at, dev, e)
	}
}

// scoreBacklog replaces the scores of a message's late readings with those that they have as a backlog, if they are one.
func (s *State) scoreBacklog(at device.At, pos int, dev uint32, again bool, e *block.Entry, late []*Mark) {
	for i, x := range s.anomalies.Backlog(at, pos, dev, e, again) {
		late[i].Score, late[i].Quality = x.Score, late[i].Quality&^telemetry.QualityWarmup
		if x.Warmup {
			late[i].Quality |= telemetry.QualityWarmup
		}
	}
	clear(late)
	s.scratch.late = late
}

// score scores a reading of a series into its mark and moves the latest value. It reports whether the reading is the
// first one of its series in the message.
func (s *State) score(at *device.At, n uint32, time int64, x float64, k *Mark) bool {
	v, first := s.anomalies.Add(n, time, x)
	k.Score = v.Score
	if v.Warmup {
		k.Quality |= telemetry.QualityWarmup
	}
	s.moveLatest(at, n, time, x, k)
	return first
}

// moveLatest makes a reading the latest value of its series, unless that is newer.
func (s *State) moveLatest(at *device.At, n uint32, time int64, x float64, k *Mark) {
	if r := s.devices.Series.At(n); !r.Known || time >= r.Time {
		if !r.Known || device.Period(time) != device.Period(r.Time) {
			s.Sample(*at, n, time, x)
		}
		if s.scratch.observed {
			s.scratch.told = true
			s.Observer.Number(r, x)
		}
		r.Known, r.Time, r.Value, r.Quality = true, time, x, k.Quality
		r.SetScore(k.Score)
	}
}

// findSeries resolves the series of a message's new readings before any of them is scored, so that the
// detectors of the device know how many sensors it has.
func (s *State) findSeries(dev uint32, e *block.Entry, b *block.Block, p *Applied) {
	if s.followSeries(dev, b.ReadingsOf(e), p.Marks[e.Readings.From:e.Readings.To]) {
		return
	}
	before := s.devices.Sensors(dev)
	m := s.scratch.series[:0]
	for i := e.Readings.From; i < e.Readings.To; i++ {
		if p.Marks[i].Stored() {
			m = append(m, s.seriesOf(dev, b, b.Readings[i].Sensor))
		} else {
			m = append(m, device.None)
		}
		if e.Derived && s.devices.Sensors(dev) > before { // the series is new
			s.devices.Series.At(m[len(m)-1]).MarkDerived()
			before++
		}
	}
	s.scratch.series = m
	if s.devices.Sensors(dev) != before {
		s.anomalies.SetSensors(dev)
		s.checkNewSeries(dev, m)
	}
}

// followSeries is findSeries for the usual message, which has new readings in the order of the device's series. It reports false
// for any other.
func (s *State) followSeries(dev uint32, readings []block.Reading, marks []Mark) bool {
	if len(s.scratch.series) != len(readings) {
		s.scratch.series = refill(s.scratch.series, len(readings), device.None)
	}
	found, sensors := s.scratch.series, s.scratch.sensors
	n := s.devices.Devices.Peek(dev).FirstSeries()
	for i := range readings {
		if n == device.None || !marks[i].Stored() {
			return false
		}
		series := s.devices.Series.Peek(n)
		if series.Sensor != sensors[readings[i].Sensor] {
			return false
		}
		found[i] = n
		n = series.Next()
	}
	return true
}

// seriesOf returns the series of a sensor of the block, None for a marked reading or a sensor that is
// new to a device that has device.SeriesMax of them.
func (s *State) seriesOf(dev uint32, b *block.Block, sensor uint32) uint32 {
	known := s.scratch.sensors
	if known[sensor] == device.None {
		if s.scratch.marked(sensor) {
			return device.None
		}
		i, ok := s.devices.Known(b.Sensors[sensor])
		if !ok {
			if s.devices.Sensors(dev) >= device.SeriesMax {
				return device.None
			}
			i = s.devices.Number(b.Sensors[sensor])
		}
		known[sensor] = i
	}
	return s.devices.SeriesOf(dev, known[sensor])
}
