package readings

import (
	"encoding/json"
	"math"
	"sync"

	"github.com/cespare/xxhash/v2"

	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/internal/protocol/resend"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/anomalies"
	"github.com/sluice-iot/sluice/shard/device/attributes"
	"github.com/sluice-iot/sluice/shard/device/internal/bridged"
	"github.com/sluice-iot/sluice/shard/device/internal/fullnames"
	"github.com/sluice-iot/sluice/shard/device/quarantine"
	"github.com/sluice-iot/sluice/shard/device/states"
	"github.com/sluice-iot/sluice/shard/device/tombstones"
	"github.com/sluice-iot/sluice/telemetry"
)

// Kind is the number of the component. Blocks of telemetry have an encoding of their own in the log.
const Kind device.Kind = 0

// FutureMax is how far ahead of its receipt a reading may be before it is
// flagged and kept away from the latest value and the detectors.
const FutureMax = 10 * 60 * 1_000_000 // microseconds

// namesTried bounds the names that identities are compared with where the sensors of a device are not known.
const namesTried = 64

// Counts is a shard's part of the ledger, in messages unless said otherwise.
// Received is the sum of Applied, Duplicate and Quarantined (refusals are kept
// by the node that refused); what waits for the store is Applied - Flushed.
type Counts struct {
	Applied     uint64 `json:"applied"`
	Duplicate   uint64 `json:"duplicate"`
	Quarantined uint64 `json:"quarantined"`
	Flushed     uint64 `json:"flushed"`
	Nulls       uint64 `json:"nulls"`   // values that give no reading
	Repeats     uint64 `json:"repeats"` // readings of applied messages that are not stored, because an equal one is
}

func (c *Counts) all() [6]*uint64 {
	return [...]*uint64{&c.Applied, &c.Duplicate, &c.Quarantined, &c.Flushed, &c.Nulls, &c.Repeats}
}

// State applies the blocks of telemetry of a shard.
type State struct {
	Counts Counts // whoever flushes adds to it
	// Barred says whether a device that the shard does not know may not come in.
	Barred func(id string) bool
	// Sample gets the first reading of a series in each period of its device's time, before that is the latest one.
	Sample func(at device.At, series uint32, time int64, x float64)
	// HasConsumers reports whether the feed is being read. Only then do rows get telemetry.QualityImported.
	HasConsumers func() bool
	// Observer may be nil.
	Observer Observer
	// Declarations may be nil.
	Declarations Declarations
	// States, FullNames, Bridged and Tombstones have their own parts in a snapshot.
	States     *states.State
	FullNames  *fullnames.State
	Bridged    *bridged.State
	Tombstones *tombstones.Set

	shard      telemetry.ShardID
	history    bool // note changes of attributes
	devices    *device.Registry
	attributes *attributes.State
	anomalies  *anomalies.State
	quarantine *quarantine.State
	origins    origins
	dups       dupKeys
	resends    *resend.Window        // replaces dups for messages with a packet
	windows    device.Column[window] // by device
	codec      codec                 // of the windows
	level      uint32                // feature level
	salts      []column              // of the names of the registry, see sensorsOf
	sensors    []column
	changed    func(attribute uint32)
	scratch    scratch
}

// New returns the component before the first block. With history, it marks the attributes that each
// message has changed, for a store that keeps that.
func New(shard telemetry.ShardID, history bool, devices *device.Registry, attributes *attributes.State, anomalies *anomalies.State, quarantine *quarantine.State) *State {
	s := &State{shard: shard, history: history, devices: devices, attributes: attributes, anomalies: anomalies, quarantine: quarantine, origins: origins{}, Barred: func(string) bool { return false }}
	s.resends = resend.NewWindow(dupKeysMax)
	s.changed = func(n uint32) { s.scratch.changes = append(s.scratch.changes, Change(n)) }
	s.Sample = func(device.At, uint32, int64, float64) {}
	s.HasConsumers = func() bool { return false }
	s.States, s.Tombstones = states.New(devices), &tombstones.Set{}
	s.FullNames = fullnames.New(devices)
	s.Bridged = bridged.New(devices)
	devices.PerDevice(&s.windows)
	return s
}

// Query implements device.Component: it answers with the [Counts] as JSON.
func (s *State) Query(lock sync.Locker, _ []byte) ([]byte, error) {
	lock.Lock()
	c := s.Counts
	lock.Unlock()
	return json.Marshal(c)
}

// Due implements device.Component.
func (s *State) Due(int64, int64) bool { return false }

// Tick implements device.Component.
func (s *State) Tick(device.At, int64) {}

// Raise is told when the shard reaches a feature level.
func (s *State) Raise(level uint32) {
	before := s.level
	s.level, s.codec.coarse = level, !replaysWithoutCoarseWindows(level)
	s.States.Raise(level)
	if replaysWithoutTimes(before) && !replaysWithoutTimes(level) {
		s.convertEarlierWindows()
	}
}

// Measured is the latest time of measurement that a device has sent, as far as it can be told from a wrong clock by when it was
// last seen.
func (s *State) Measured(dev uint32) int64 {
	w, latest := s.windows.Peek(dev), int64(math.MinInt64)
	if w.messages > 0 {
		latest = w.maxTime(&s.codec)
	}
	if w.passed > 0 {
		latest = max(latest, w.passed)
	}
	return min(latest, s.devices.Devices.Peek(dev).LastSeen+FutureMax)
}

// Latest implements device.Clocked.
func (s *State) Latest() int64 { return s.devices.Newest }

// PutBack implements device.Clocked. It takes back whatever is known of the devices that were last seen
// after latest.
func (s *State) PutBack(at device.At, now, latest int64) {
	for dev := range s.devices.Devices.Len() {
		if s.devices.Devices.Peek(dev).LastSeen > latest {
			s.PutBackDevice(at, dev, now)
		}
	}
	s.devices.Newest = min(s.devices.Newest, latest)
	if s.dups.ahead[horizonKey].received > now {
		delete(s.dups.ahead, horizonKey)
	}
}

// PutBackDevice takes the times of one device back to now.
func (s *State) PutBackDevice(at device.At, dev uint32, now int64) {
	ahead := func(time int64, quality telemetry.Quality) bool {
		return time > now+FutureMax || time > now && quality&telemetry.QualityReceiptTime != 0
	}
	s.devices.Changed(at.Index, dev)
	d := s.devices.Devices.At(dev)
	d.LastSeen = now
	if seen := s.windows.At(dev).putBack(&s.codec, now); seen > 0 {
		d.LastSeen = seen
	}
	d.FirstSeen = min(d.FirstSeen, d.LastSeen)
	s.attributes.PutBack(dev, now)
	s.States.PutBackDevice(dev, now, ahead)
	var series []uint32
	for n := range s.devices.EachSeries(dev) {
		if r := s.devices.Series.Peek(n); ahead(r.Time, r.Quality) {
			s.devices.Series.At(n).Time = now
			series = append(series, n)
		}
	}
	s.anomalies.PutBackDevice(dev, now, series)
	if s.Observer != nil {
		s.Observer.Reset(dev)
	}
}

// View implements device.Component.
func (s *State) View(sync.Locker, uint32) (device.View, uint64) {
	b := s.origins.append(nil)
	for _, n := range s.Counts.all() {
		b = wire.AppendUint(b, *n)
	}
	// Only reading version 1 discards unused shapes.
	native := s.codec.taken <= shapesMax-windowCountMask
	return &view{s, b, s.dups.clone(), s.resends.Snapshot(), s.windows.View(), s.codec.shapes, !replaysWithoutTimes(s.level), native}, 1
}

type view struct {
	s       *State
	head    []byte
	dups    dupKeys
	resends *resend.Snapshot
	windows device.ColumnView[window]
	shapes  [][]uint64
	passed  bool // all replicas agree on what has left the windows
	native  bool // VersionNative can be used
}

// Release implements device.View.
func (v *view) Release() { v.s.windows.Release() }

// Write implements device.View.
func (v *view) Write(w device.Writer) error {
	if err := w.Section(v.resends.Append(v.dups.append(v.head))); err != nil {
		return err
	}
	var at scan
	return w.Records(v.windows.Len(), func(b []byte, dev uint32) []byte {
		x, passed := v.windows.At(dev), int64(0)
		if v.passed {
			passed = x.passed
		}
		return wire.AppendInt(x.append(b, &at, v.shapes), passed)
	}, v.windows.Pass)
}

// Restore implements device.Component.
func (s *State) Restore(version uint64, r device.Reader) error {
	err := r.Section("origins and counts", func(in *wire.Reader) error {
		s.ReadOrigins(in)
		s.ReadCounts(in)
		s.dups.decode(in)
		s.resends.Decode(in)
		return in.Err()
	})
	if err != nil {
		return err
	}
	if version == VersionNative {
		return s.restoreNative(r)
	}
	return r.Records("windows", s.windows.Len(), func(in *wire.Reader, dev uint32) error { return s.ReadWindow(in, dev, true) })
}

// ReadOrigins reads what is known of the nodes that send blocks.
func (s *State) ReadOrigins(in *wire.Reader) { s.origins.decode(in) }

// ReadCounts reads the counts.
func (s *State) ReadCounts(in *wire.Reader) {
	for _, n := range s.Counts.all() {
		*n = in.Uint()
	}
}

// ReadKeys reads the keys of publishes without a time.
func (s *State) ReadKeys(in *wire.Reader) error {
	s.dups.decode(in)
	return in.Err()
}

// ReadWindow reads the window of a device; passed says that what has left it follows.
func (s *State) ReadWindow(in *wire.Reader, dev uint32, passed bool) error {
	w := s.windows.At(dev)
	w.decode(&s.codec, in, s.sensorsOf(dev))
	if passed {
		w.passed = in.Int()
	}
	return in.Err()
}

// sensorsOf are those that the messages of a device may have. Before it has series, they are those of other devices.
func (s *State) sensorsOf(dev uint32) []column {
	names := s.devices.Names()
	for i := len(s.salts); i < len(names); i++ {
		s.salts = append(s.salts, column{salt: xxhash.Sum64String(names[i])})
	}
	if s.devices.Sensors(dev) == 0 {
		return s.salts[:min(len(s.salts), namesTried)]
	}
	s.sensors = s.sensors[:0]
	for n := range s.devices.EachSeries(dev) {
		s.sensors = append(s.sensors, s.salts[s.devices.Series.Peek(n).Sensor])
	}
	return s.sensors
}

// MarkNames implements device.NameHolder. The component only caches by number.
func (s *State) MarkNames([]bool) {}

// RenumberNames implements device.NameHolder.
func (s *State) RenumberNames([]uint32) { s.salts = nil }
