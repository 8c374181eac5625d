package anomalies

import (
	"encoding/json"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/sluice-iot/sluice/anomaly"
	"github.com/sluice-iot/sluice/internal/lib/format"
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/attributes"
	"github.com/sluice-iot/sluice/telemetry"
)

// Kind is the number of the component.
const Kind device.Kind = 9

// The versions of the component's part of a snapshot.
const (
	versionUnrounded = 1
	Version          = 2 // detectors of series are packed
	VersionAcks      = 3 // written only while an anomaly is acknowledged
	VersionLasting   = 4
	VersionTyped     = 5
	VersionFlat      = 6 // in checkpoints

	// VersionGraded is added to each of the last three versions if grading follows their sections.
	VersionGraded = 3
	// VersionTracked is added to those if the keys of the faults follow.
	VersionTracked = 3
)

// State has the detectors of a shard's devices and what they have found.
type State struct {
	Listener Listener // may be nil

	// Observer is called for every event for Receivers, and for acknowledgements. It may be nil.
	Observer func(device.At, *telemetry.Anomaly, anomaly.Transition)

	// Muted says whether a device is out of service, and raises nothing.
	Muted func(id string) bool

	// Unreplicated selects the current detector at any feature level. The edge agent sets it before Convert.
	Unreplicated bool

	// Muting may be nil.
	Muting Muting

	// Edge has its own part in a snapshot.
	Edge *Edge

	shard      telemetry.ShardID
	devices    *device.Registry
	attributes *attributes.State
	usual      *anomaly.Detector // with the default target
	detector   *anomaly.Detector // unrounded: a series is rounded only by being packed
	level      uint32            // see SetLevel
	target     float64           // of the detector, 0 the default
	endAfter   time.Duration     // of the detector
	ranges     ranges
	watches    device.Column[watch]       // by device
	joints     optional[earlierJoint]     // by device, until Convert
	incidents  optional[anomaly.Incident] // by device, from then on
	series     detectors
	trends     trends
	candidates candidates
	grading    grading
	listening  listening
	backlogs   backlogs
	alerts     alerts
	opened     ruleCount
	outbox     outbox
	grouping   bool // every node knows alert groups
	parts      []part
	groups     []group
	held       []held

	sensorSettings map[string]SensorSetting
	// Declarations may be nil.
	Declarations Declarations

	events  []Event // of the entries applied since TakeEvents
	newest  uint64  // see ChangedAt
	row     anomaly.Row
	members []uint32 // series of row's sensors
	late    []Late   // readings of the message that are older than the newest of their series
	sensors deviceSensors
}

// New returns the component before the first reading; detector has the default target.
func New(shard telemetry.ShardID, detector *anomaly.Detector, devices *device.Registry, attributes *attributes.State) *State {
	s := &State{shard: shard, devices: devices, attributes: attributes, usual: detector, detector: detector.Unrounded(), alerts: newAlerts()}
	s.Muted = func(string) bool { return false }
	s.Edge = &Edge{s: s, devices: map[uint32]*edgeDevice{}}
	s.beginEarlierDetectors()
	devices.PerDevice(&s.watches)
	devices.PerDevice(&s.joints)
	devices.PerDevice(&s.incidents)
	devices.PerSeries(&s.series)
	devices.PerDevice(&s.trends.devices)
	devices.PerSeries(&s.trends.series)
	devices.PerSeries(&s.candidates)
	devices.PerSeries(&s.grading)
	s.candidates.Reserve = s.reserveCandidate
	return s
}

// Due implements device.Component: a device may be silent for too long, an event may have been held for long
// enough, or the devices of a model may be calm again.
func (s *State) Due(now, since int64) bool {
	return since > 0 && s.silentDue(now, since) || s.backlogsDue(now) ||
		slices.ContainsFunc(s.held, func(h held) bool { return now >= h.until }) ||
		s.grouping && slices.ContainsFunc(s.parts, func(p part) bool { return !p.over && p.alert != 0 && now >= p.end() })
}

// Tick implements device.Component.
func (s *State) Tick(at device.At, since int64) {
	s.release(at)
	s.expireBacklogs(at)
	if s.grouping {
		s.calm(at, at.Now)
	}
	if since > 0 {
		s.applySilence(at, since)
		if !replaysWithoutListening(s.level) {
			s.listening = s.listening.at(at.Now, since)
		}
	}
}

// Forget implements device.Forgetter. What is open ends, because nothing could end it any more.
func (s *State) Forget(at device.At, id string, data bool) {
	if dev, ok := s.devices.Find(id); ok {
		s.Mute(at, dev)
	}
	if data {
		s.alerts.forget(id)
		s.outbox.forget(id)
	}
}

// Latest implements device.Clocked; the times of devices are in their registry.
func (s *State) Latest() int64 { return 0 }

// PutBack implements device.Clocked.
func (s *State) PutBack(_ device.At, _, latest int64) {
	for i := range s.parts {
		s.parts[i].last, s.parts[i].lasting = min(s.parts[i].last, latest), min(s.parts[i].lasting, latest)
	}
	s.backlogs.putBack(latest)
	s.listening.checked = min(s.listening.checked, latest)
	for i := range s.held {
		s.held[i].until = min(s.held[i].until, latest+holdFor)
	}
}

// PutBackDevice takes back to now what is known of a device that was last seen later, and of some of its
// series.
func (s *State) PutBackDevice(dev uint32, now int64, series []uint32) {
	w := s.watches.At(dev)
	if w.gap() > now-s.devices.Devices.Peek(dev).FirstSeen { // the jump itself: its rate is learned anew
		w.learn(0, 0)
	}
	if s.replaysEarlierDetectors() {
		s.earlierPutBack(dev, now, series)
		return
	}
	s.incidents.At(dev).PutBack(now)
}

// Prefetch asks for the memory of what is known of a device, PrefetchSeries for that of a series.
func (s *State) Prefetch(dev uint32) {
	device.Prefetch(s.watches.Peek(dev))
	if s.replaysEarlierDetectors() {
		s.earlierPrefetch(dev)
		return
	}
	device.Prefetch(s.incidents.Peek(dev))
}

// PrefetchSeries is Prefetch for the detectors of n series from first on.
func (s *State) PrefetchSeries(first, n uint32) {
	s.series.column().Prefetch(first, n)
	if !s.replaysWithoutTrends() {
		s.trends.series.Prefetch(first, n)
	}
}

// Query implements device.Component: the request is a [Filter] as JSON, and so is the list of anomalies.
func (s *State) Query(lock sync.Locker, request []byte) ([]byte, error) {
	var f Filter
	if err := json.Unmarshal(request, &f); err != nil {
		return nil, fmt.Errorf("decode anomaly query: %w", err)
	}
	return json.Marshal(s.list(lock, f))
}

// View implements device.Component.
func (s *State) View(sync.Locker, uint32) (device.View, uint64) {
	if s.replaysWithoutTypes() || s.replaysEarlierDetectors() {
		return s.earlierView()
	}
	b := wire.AppendUint(nil, anomaly.VersionSeries)
	b = s.ranges.append(wire.AppendFloat(b, s.target))
	b = wire.AppendBool(appendSensorSettings(b, s.sensorSettings), s.grouping)
	b = s.appendGroups(s.appendParts(s.appendHeld(s.outbox.append(b))))
	v := &view{s: s, head: b, watches: s.watches.View(), series: s.series.view(), grading: s.viewGrading()}
	v.list, v.trends = s.alerts.view(), s.viewTrends()
	return v, v.version(VersionTyped)
}

func (v *view) version(base uint64) uint64 {
	if v.grading != nil && v.grading.faults != nil {
		return base + VersionGraded + VersionTracked
	}
	if v.grading != nil {
		return base + VersionGraded
	}
	return base
}

type view struct {
	s        *State
	list     *listView // nil in the replay of some earlier levels
	head     []byte
	acks     []byte
	watches  device.ColumnView[watch]
	joints   device.ColumnView[earlierJoint]
	jointsOf *device.Column[earlierJoint] // nil after Convert
	series   device.View
	trends   *trendsView  // nil in the replay of some earlier levels
	grading  *gradingView // nil in the replay of some earlier levels
}

// Release implements device.View.
func (v *view) Release() {
	v.s.watches.Release()
	if v.jointsOf != nil {
		v.jointsOf.Release()
	}
	v.series.Release()
	if v.grading != nil {
		v.grading.Release()
	}
	if v.trends != nil {
		v.trends.devices.Release()
		v.s.trends.series.Release()
	}
}

// writeHead writes the sections before those of the devices.
func (v *view) writeHead(w device.Writer) error {
	if v.list != nil {
		if err := v.list.write(w); err != nil {
			return err
		}
	}
	if err := w.Section(v.head); err != nil {
		return err
	}
	if len(v.acks) > 0 || v.trends != nil && v.list == nil {
		return w.Section(v.acks)
	}
	return nil
}

// Write implements device.View.
func (v *view) Write(w device.Writer) error {
	if err := v.writeHead(w); err != nil {
		return err
	}
	if v.jointsOf != nil {
		return v.earlierWrite(w)
	}
	return v.writeConverted(w, false)
}

// Restore implements device.Component.
func (s *State) Restore(version uint64, r device.Reader) error {
	if version <= VersionFlat {
		return s.restore(version, r)
	}
	if version > VersionFlat+VersionGraded {
		if err := s.Restore(version-VersionTracked, r); err != nil {
			return err
		}
		return r.Section("faults", s.decodeFaults)
	}
	if err := s.restore(version-VersionGraded, r); err != nil {
		return err
	}
	return s.restoreGrading(r)
}

func (s *State) restore(version uint64, r device.Reader) error {
	if version > versionUnrounded {
		s.series.pack()
	}
	typed := version >= VersionTyped
	if typed {
		if err := s.alerts.restore(r); err != nil {
			return err
		}
	}
	err := r.Section("anomalies", func(in *wire.Reader) error {
		arithmetic := in.Uint()
		if err := CheckVersion(arithmetic); err != nil {
			return err
		}
		if converted := arithmetic == anomaly.VersionSeries; converted == s.replaysEarlierDetectors() {
			s.allocate(converted)
		}
		if err := s.ReadSettings(in); err != nil {
			return err
		}
		if !s.replaysEarlierDetectors() {
			s.sensorSettings = readSensorSettings(in)
		}
		s.grouping = in.Bool()
		if !typed {
			s.alerts.decodeNumbered(in)
		}
		s.outbox.decode(in, s.shard, false)
		s.decodeHeld(in)
		s.decodeParts(in)
		s.decodeGroups(in)
		s.alerts.decodeNamed(in)
		return in.Err()
	})
	if err == nil && version >= VersionAcks && !typed {
		err = r.Section("acknowledgements", s.decodeAcks)
	}
	if err != nil {
		return err
	}
	if s.replaysEarlierDetectors() {
		return s.earlierRestore(version, r)
	}
	return s.restoreConverted(r, version == VersionFlat)
}

// CheckVersion refuses the state of detectors that this program does not know.
func CheckVersion(v uint64) error {
	return format.Check("detector state", v, 1, anomaly.VersionSeries)
}

// ReadSettings reads the target and the ranges.
func (s *State) ReadSettings(in *wire.Reader) error {
	if target := in.Float(); in.Err() == nil {
		if err := s.setTarget(target); err != nil {
			return fmt.Errorf("detector's target: %w", err)
		}
	}
	return s.ranges.decode(in)
}
