package device

import (
	"fmt"
	"slices"
	"strings"
	"unsafe"

	"github.com/sluice-iot/sluice/internal/lib/prefetch"
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/telemetry"
)

// None is the number of no device, series or name.
const None = ^uint32(0)

// SeriesMax bounds the series of one device, four times what one message may
// name: a device that invents sensor names must not fill the memory of three
// nodes with detectors. Readings beyond it are stored all the same, without a
// score and without a latest value.
const SeriesMax = 4 * telemetry.SensorsMax

// searched is how many series of a device are looked through for a sensor: a place in a map takes as much memory as the
// series' latest value.
const searched = 16

// Device is what every component may want to know of a device.
type Device struct {
	ID        string
	FirstSeen int64  // receive time of its first message
	LastSeen  int64  // receive time of its latest message
	changed   uint64 // raft index of its latest change; 0 once that is flushed

	firstSeries, hint uint32 // its series, see EachSeries; hint is where the next lookup begins
	lastSeries        uint32 // end of the list
	sensors           uint32 // number of its series
}

// Series is one sensor of one device, with its latest reading by event time.
type Series struct {
	Device, Sensor, next uint32
	Known                bool // a reading has moved the latest value
	Quality              telemetry.Quality
	score                uint16 // in scoreSteps, or scoreDerived
	Time                 int64
	Value                float64
}

// PeriodMicros is the length of the periods in which a series is sampled for its trend: about four and a half minutes.
const PeriodMicros = 1 << periodShift

const periodShift = 28

// Period is the number of the one that a time lies in.
func Period(time int64) int64 { return time >> periodShift }

// scoreSteps is the number of steps from 0 to 1 that the detectors' scores come in.
const scoreSteps = 1024

// scoreDerived marks a derived series, which has no score. A separate field would add 8 bytes to every series.
const scoreDerived = 1 << 15

// Derived reports whether a model's output created the series. The built-in detectors ignore it.
func (s *Series) Derived() bool { return s.score == scoreDerived }

// MarkDerived marks a new series permanently.
func (s *Series) MarkDerived() { s.score = scoreDerived }

// Score is that of the latest reading.
func (s *Series) Score() float32 { return float32(s.score&^(scoreDerived|scoreAbsent)) / scoreSteps }

const (
	// scoreAbsent marks a series that has reported the absence of a value since its latest reading.
	scoreAbsent = 1 << 14
	// absentOffset is added to the score of such a series in a snapshot.
	absentOffset = 2
)

// Absent reports whether null or an error code has followed the latest reading.
func (s *Series) Absent() bool { return s.score&scoreAbsent != 0 }

// MarkAbsent lasts until the next SetScore. A derived series is never absent.
func (s *Series) MarkAbsent() {
	if !s.Derived() {
		s.score |= scoreAbsent
	}
}

// SetScore takes a score of a detector.
func (s *Series) SetScore(score float32) {
	if !s.Derived() {
		s.score = uint16(score * scoreSteps)
	}
}

// Registry has the devices and series of one shard, and the names of sensors and attributes.
// Everything has a number, in the order of the log, so that a component keeps what it knows in a
// Column. A number that is free is given again, the smallest one first.
type Registry struct {
	Devices Column[Device]
	Series  Column[Series]
	Newest  int64 // time of receipt of any message, also of devices that are gone

	index    index             // of devices, by id
	bySensor map[uint64]uint32 // device<<32 | sensor -> series, of devices that have more than searched
	names    []string          // of sensors and attributes
	byName   map[string]uint32
	changed  []uint32 // devices with changes that are not flushed
	stored   []bool   // by device, see Stored

	ofDevices, ofSeries     []column
	freeDevices, freeSeries []uint32 // numbers, descending
	unindexed               int      // series removed since bySensor was rebuilt
	ascending               bool     // see Raise
	removed                 bool     // some device was: the others do not tell Newest

	Deleted Deletions // devices that were deleted with their data
	Budget  Budget    // shared by all components
}

type column interface {
	Add() uint32
	Clear(uint32)
}

// NewRegistry returns a registry before the first device.
func NewRegistry() *Registry {
	g := &Registry{bySensor: map[uint64]uint32{}, byName: map[string]uint32{}}
	g.index = newIndex(&g.Devices)
	g.Budget.devices = g
	g.Deleted.index = map[string]uint32{}
	return g
}

// PerDevice makes a column grow with the devices.
func (g *Registry) PerDevice(c column) { g.ofDevices = append(g.ofDevices, c) }

// PerSeries makes a column grow with the series.
func (g *Registry) PerSeries(c column) { g.ofSeries = append(g.ofSeries, c) }

// Number returns the number of a name, which it gets now if it is new; s is copied.
func (g *Registry) Number(s string) uint32 {
	if i, ok := g.byName[s]; ok {
		return i
	}
	i := uint32(len(g.names))
	g.Budget.Charge(NameBytes + len(s))
	s = strings.Clone(s)
	g.names = append(g.names, s)
	g.byName[s] = i
	return i
}

// Known returns the number of a name if it has one.
func (g *Registry) Known(s string) (uint32, bool) {
	i, ok := g.byName[s]
	return i, ok
}

// Names are all names by their numbers. Its elements never change, but CompactNames replaces the slice.
func (g *Registry) Names() []string { return g.names }

// Name is the name with a number.
func (g *Registry) Name(i uint32) string { return g.names[i] }

// Hash is what FindHashed and AddHashed want of an id.
func (g *Registry) Hash(id string) uint32 { return g.index.hash(id) }

// Find returns the number of a device.
func (g *Registry) Find(id string) (dev uint32, ok bool) { return g.index.find(id) }

// FindHashed is Find for an id whose hash is known.
func (g *Registry) FindHashed(id string, hash uint32) (dev uint32, ok bool) {
	return g.index.findHashed(id, hash)
}

// Add returns the number of a device, making it when it is new; id is copied.
func (g *Registry) Add(id string, received int64) uint32 {
	return g.AddHashed(id, g.index.hash(id), received)
}

// AddHashed is Add for an id whose hash is known.
func (g *Registry) AddHashed(id string, hash uint32, received int64) uint32 {
	if i, ok := g.index.findHashed(id, hash); ok {
		return i
	}
	g.Budget.Charge(DeviceBytes + len(id))
	i := number(&g.Devices, &g.freeDevices, g.ofDevices)
	d := g.Devices.At(i)
	d.ID = strings.Clone(id)
	d.FirstSeen, d.firstSeries, d.lastSeries, d.hint = received, None, None, None
	g.index.add(i, hash)
	g.setStored(i, false)
	return i
}

// SeriesOf returns the series of a device's sensor, making it when it is new, None when the
// device has too many. Messages name their sensors in the same order again and again, so the
// neighbour of the last answer is nearly always right.
func (g *Registry) SeriesOf(dev, sensor uint32) uint32 {
	d := g.Devices.At(dev)
	i := d.hint
	if i != None {
		i = g.Series.Peek(i).next
	}
	if i == None {
		i = d.firstSeries
	}
	if i == None || g.Series.Peek(i).Sensor != sensor {
		if i = g.find(dev, sensor); i == None {
			if d.sensors >= SeriesMax {
				return None
			}
			i = g.addSeries(dev, sensor)
		}
	}
	d.hint = i
	return i
}

// FirstSeries returns the first series of a device, or None.
func (d *Device) FirstSeries() uint32 { return d.firstSeries }

// Next returns the following series of the same device, or None.
func (s *Series) Next() uint32 { return s.next }

// FindSeries returns the series of a device's sensor, or None.
func (g *Registry) FindSeries(dev uint32, sensor string) uint32 {
	if name, ok := g.byName[sensor]; ok {
		return g.find(dev, name)
	}
	return None
}

// find finds the series of a device's sensor.
func (g *Registry) find(dev, sensor uint32) uint32 {
	d := g.Devices.Peek(dev)
	if d.sensors > searched {
		if i, ok := g.bySensor[uint64(dev)<<32|uint64(sensor)]; ok {
			return i
		}
		return None
	}
	for i := range g.EachSeries(dev) {
		if g.Series.Peek(i).Sensor == sensor {
			return i
		}
	}
	return None
}

func (g *Registry) addSeries(dev, sensor uint32) uint32 {
	g.Budget.Charge(SeriesBytes)
	i := number(&g.Series, &g.freeSeries, g.ofSeries)
	s := g.Series.At(i)
	s.Device, s.Sensor, s.next = dev, sensor, None
	d := g.Devices.At(dev)
	g.link(d, i)
	d.sensors++
	switch {
	case d.sensors == searched+1:
		for i := range g.EachSeries(dev) {
			g.bySensor[uint64(dev)<<32|uint64(g.Series.Peek(i).Sensor)] = i
		}
	case d.sensors > searched:
		g.bySensor[uint64(dev)<<32|uint64(sensor)] = i
	}
	return i
}

// link adds a series to the list of its device.
func (g *Registry) link(d *Device, i uint32) {
	switch {
	case d.firstSeries == None:
		d.firstSeries, d.lastSeries = i, i
	case i > d.lastSeries || !g.ascending:
		g.Series.At(d.lastSeries).next = i
		d.lastSeries = i
	default: // a number that was free
		next := &d.firstSeries
		for *next < i {
			next = &g.Series.At(*next).next
		}
		g.Series.At(i).next, *next = *next, i
	}
}

// Raise applies a feature level. The series of a device are in the order of their numbers. A snapshot
// has no other order, and the order of appearance differs from it once numbers are reused.
func (g *Registry) Raise(level uint32) {
	g.Budget.level = max(g.Budget.level, level)
	if g.ascending || replaysWithoutSeriesOrder(level) {
		return
	}
	g.ascending = true
	for dev := range g.Devices.Len() {
		if !g.removed || g.Devices.Peek(dev).ID == "" {
			continue
		}
		series := slices.Collect(g.EachSeries(dev))
		if slices.IsSorted(series) {
			continue
		}
		d := g.Devices.At(dev)
		d.firstSeries = None
		for _, i := range series {
			g.Series.At(i).next = None
			g.link(d, i)
		}
	}
}

// Sensors is the number of a device's series.
func (g *Registry) Sensors(dev uint32) uint32 { return g.Devices.Peek(dev).sensors }

// EachSeries yields the series of a device in the order of their numbers.
func (g *Registry) EachSeries(dev uint32) func(yield func(uint32) bool) {
	return func(yield func(uint32) bool) {
		d := g.Devices.Peek(dev)
		if d.ID == "" { // a free number, whose zero value would lead to series 0
			return
		}
		for n := d.firstSeries; n != None; n = g.Series.Peek(n).next {
			if !yield(n) {
				return
			}
		}
	}
}

// Seen notes a message of a device.
func (g *Registry) Seen(dev uint32, received int64) {
	d := g.Devices.At(dev)
	d.LastSeen = max(d.LastSeen, received)
	g.Newest = max(g.Newest, received)
}

// Changed notes that a device changed at an index, for the next flush.
func (g *Registry) Changed(index uint64, dev uint32) {
	d := g.Devices.At(dev)
	if d.changed == 0 {
		g.changed = append(g.changed, dev)
	}
	d.changed = index
}

// Changes are the devices with changes that are not flushed.
func (g *Registry) Changes() []uint32 { return g.changed }

// Flushed forgets the changes up to an index. Devices that have changed since then are in the
// next flush, too.
func (g *Registry) Flushed(to uint64) {
	g.changed = slices.DeleteFunc(g.changed, func(i uint32) bool {
		if g.Devices.Peek(i).changed > to {
			return false
		}
		g.Devices.At(i).changed = 0
		g.setStored(i, true)
		return true
	})
}

// Stored reports whether a flush is known to have included the device. The answer can differ between replicas.
func (g *Registry) Stored(dev uint32) bool { return int(dev) < len(g.stored) && g.stored[dev] }

func (g *Registry) setStored(dev uint32, stored bool) {
	for int(dev) >= len(g.stored) {
		g.stored = append(g.stored, false)
	}
	g.stored[dev] = stored
}

// PrefetchSlot asks for the memory where a search for a hash begins.
func (g *Registry) PrefetchSlot(hash uint32) { Prefetch(g.index.slot(hash)) }

// Probably is the device that a search for a hash most likely finds, None if there is none.
func (g *Registry) Probably(hash uint32) uint32 { return g.index.probably(hash) }

// Prefetch asks for what a device points to, and returns its first series and their number.
func (g *Registry) Prefetch(dev uint32) (first, n uint32) {
	d := g.Devices.Peek(dev)
	prefetch.Lines(unsafe.Pointer(unsafe.StringData(d.ID)), 1)
	return d.firstSeries, d.sensors
}

// Prefetch brings a value into the cache before it is needed.
func Prefetch[T any](v *T) { prefetch.Lines(unsafe.Pointer(v), unsafe.Sizeof(*v)) }

// View is the registry as it is now.
func (g *Registry) View() View {
	return &registryView{g: g, names: g.names, devices: g.Devices.View(), series: g.Series.View(), deleted: g.Deleted.rows.View(), newest: g.Newest, version: g.Version()}
}

// Version is that of what a View writes. The first one has no room for deletions, and is written before there is one.
// The third is written while a deletion has fingerprints.
func (g *Registry) Version() uint64 {
	if g.Deleted.recent > 0 {
		return 3
	}
	if g.removed || g.Deleted.Len() > 0 {
		return 2
	}
	return 1
}

type registryView struct {
	g       *Registry
	names   []string
	devices ColumnView[Device]
	series  ColumnView[Series]
	deleted ColumnView[telemetry.Deletion]
	newest  int64
	version uint64
}

// Release implements View.
func (v *registryView) Release() {
	v.g.Devices.Release()
	v.g.Series.Release()
	v.g.Deleted.rows.Release()
}

// Write implements View.
func (v *registryView) Write(w Writer) error {
	b := wire.AppendUint(nil, uint64(len(v.names)))
	for _, n := range v.names {
		b = wire.AppendString(b, n)
	}
	b = wire.AppendUint(wire.AppendUint(b, uint64(v.devices.n)), uint64(v.series.n))
	if err := w.Section(b); err != nil {
		return err
	}
	err := w.Uncompressed().Records(v.devices.n, func(b []byte, i uint32) []byte {
		v.devices.Prefetch(i)
		d := v.devices.At(i)
		b = wire.AppendInt(wire.AppendInt(wire.AppendString(b, d.ID), d.FirstSeen), d.LastSeen)
		return wire.AppendUint(b, d.changed)
	}, v.devices.Pass)
	if err != nil {
		return err
	}
	err = w.Uncompressed().Records(v.series.n, func(b []byte, i uint32) []byte {
		v.series.Prefetch(i)
		s := v.series.At(i)
		b = wire.AppendUint(wire.AppendUint(b, uint64(s.Device)), uint64(s.Sensor))
		b = append(wire.AppendBool(b, s.Known), byte(s.Quality))
		score := float64(s.Score())
		if s.Derived() {
			score = -1
		} else if s.Absent() {
			score += absentOffset
		}
		b = wire.AppendFloat(b, score)
		return wire.AppendFloat(wire.AppendInt(b, s.Time), s.Value)
	}, v.series.Pass)
	if err != nil || v.version == 1 {
		return err
	}
	return writeDeletions(w, v.version, v.newest, &v.deleted)
}

// Restore reads what a view has written in a version into a new registry.
func (g *Registry) Restore(version uint64, r Reader) error {
	var devices, series uint32
	err := r.Section("names", func(in *wire.Reader) (err error) { devices, series, err = g.ReadNames(in); return err })
	if err != nil {
		return err
	}
	err = r.BorrowedRecords("devices", devices, func(in *wire.Reader, _ uint32) error {
		dev, err := g.ReadDevice(in)
		if changed := in.Uint(); err == nil && changed > 0 {
			g.Changed(changed, dev)
		} else if err == nil {
			g.setStored(dev, true)
		}
		return err
	})
	if err != nil {
		return err
	}
	err = r.BorrowedRecords("series", series, func(in *wire.Reader, _ uint32) error { _, err := g.ReadSeries(in); return err })
	if err != nil || version == 1 {
		return err
	}
	g.removed = true
	g.findFree()
	newest, err := g.Deleted.restore(version, r)
	g.Newest = max(g.Newest, newest)
	return err
}

// ReadNames reads the names, and how many devices and series follow.
func (g *Registry) ReadNames(in *wire.Reader) (devices, series uint32, err error) {
	for range in.Count(1) {
		g.Number(in.String())
	}
	d, s := in.Uint(), in.Uint()
	if in.Err() != nil || d >= uint64(None) || s >= uint64(None) {
		return 0, 0, fmt.Errorf("%d devices and %d series: %w", d, s, wire.ErrShort)
	}
	return uint32(d), uint32(s), nil
}

// ReadDevice reads the next device, without its series.
func (g *Registry) ReadDevice(in *wire.Reader) (uint32, error) {
	n, id, first, seen := g.Devices.n, in.String(), in.Int(), in.Int()
	if in.Err() != nil {
		return 0, in.Err()
	}
	if id == "" { // a free number
		return next(&g.Devices, g.ofDevices), nil
	}
	dev := g.Add(id, first)
	if dev != n {
		return 0, fmt.Errorf("duplicate %q", id)
	}
	g.Seen(dev, seen)
	return dev, nil
}

// ReadSeries reads the next series.
func (g *Registry) ReadSeries(in *wire.Reader) (uint32, error) {
	dev, sensor := uint32(in.Uint()), uint32(in.Uint())
	free := dev == None
	if in.Err() != nil || !free && (dev >= g.Devices.n || int64(sensor) >= int64(len(g.names))) {
		return 0, wire.ErrShort
	}
	var i uint32
	if free {
		i = next(&g.Series, g.ofSeries)
		g.Series.At(i).Device = None
	} else {
		i = g.addSeries(dev, sensor)
	}
	s := g.Series.At(i)
	s.Known, s.Quality = in.Bool(), telemetry.Quality(in.Byte())
	if score := in.Float(); score >= absentOffset {
		s.SetScore(float32(min(score-absentOffset, 1)))
		s.MarkAbsent()
	} else if score > 0 {
		s.SetScore(float32(min(score, 1)))
	} else if score < 0 {
		s.MarkDerived()
	}
	s.Time, s.Value = in.Int(), in.Float()
	return i, in.Err()
}
