package anomalies

import (
	"fmt"
	"time"

	"github.com/sluice-iot/sluice/anomaly"
	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/internal/lib/format"
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
)

// What operators say about anomalies, and what a leader does for them, comes as a request that
// begins with an operation. All of them are harmless to repeat.
const (
	controlMaintain  = 1
	controlNormal    = 2
	controlTarget    = 3
	controlRange     = 4
	controlConfirm   = 5
	controlJoin      = 6
	controlJoined    = 7
	controlPost      = 8
	controlPostQuiet = 9
	controlSensors   = 10
	controlSettle    = 11
	controlEndAfter  = 12
	controlNormalAll = 13
)

func control(operation byte) []byte { return append(device.Request(Kind, 0), operation) }

// Maintain says that nothing of a device is an anomaly until a time of
// receipt; a time that has passed ends a maintenance.
func Maintain(id string, until int64) []byte {
	return wire.AppendInt(wire.AppendString(control(controlMaintain), id), until)
}

// Normal says that an anomaly was none.
func Normal(id string) []byte { return wire.AppendString(control(controlNormal), id) }

// ChangesDevice reports whether the body of a request is that of Maintain, Normal or NormalAll.
func ChangesDevice(body []byte) bool {
	return len(body) > 0 && (body[0] == controlMaintain || body[0] == controlNormal || body[0] == controlNormalAll)
}

// Target sets the false alarms that a device may raise in 30 days.
func Target(perMonth float64) []byte { return wire.AppendFloat(control(controlTarget), perMonth) }

// EndAfter sets anomaly.Params.EndAfter.
func EndAfter(after time.Duration) []byte {
	return wire.AppendInt(append(device.Request(Kind, feature.Version13), controlEndAfter), after.Microseconds())
}

// Measures sets what a sensor can measure; without set it is unknown again.
func Measures(x Range, set bool) []byte {
	b := wire.AppendString(control(controlRange), x.Sensor)
	return wire.AppendBool(wire.AppendFloat(wire.AppendFloat(b, x.Min), x.Max), set)
}

// Confirm says that the events up to an index were delivered.
func Confirm(index uint64) []byte { return wire.AppendUint(control(controlConfirm), index) }

// Apply implements device.Component.
func (s *State) Apply(at device.At, request []byte) ([]byte, error) {
	r := wire.NewReader(request)
	var do func() error
	switch op := r.Byte(); op {
	case controlMaintain:
		id, until := r.String(), r.Int()
		do = func() error { return s.maintain(id, until) }
	case controlNormal:
		id := r.String()
		do = func() error { return s.applyNormal(at, id) }
	case controlTarget:
		perMonth := r.Float()
		do = func() error { return s.setTarget(perMonth) }
	case controlEndAfter:
		after := time.Duration(r.Int()) * time.Microsecond
		do = func() error { return s.setEndAfter(after) }
	case controlRange:
		x := Range{Sensor: r.String(), Min: r.Float(), Max: r.Float()}
		set := r.Bool()
		do = func() error { return s.setRange(x, set) }
	case controlSensors:
		settings := readSensorSettings(r)
		do = func() error { s.sensorSettings = settings; return nil }
	case controlSettle:
		list := readSettlement(r)
		do = func() error { s.settlePending(at, list); return nil }
	case controlConfirm:
		index := r.Uint()
		do = func() error { s.outbox.confirm(index); return nil }
	case controlAcknowledge:
		id, user := r.String(), r.String()
		do = func() error { return s.acknowledge(at, id, user) }
	case controlAcknowledgeAll:
		user, ids := r.String(), readIDs(r)
		if r.Err() == nil {
			return s.acknowledgeAll(at, ids, user), nil
		}
	case controlNormalAll:
		undo, ids := r.Bool(), readIDs(r)
		if r.Err() == nil {
			return s.normalAll(at, ids, undo), nil
		}
	case controlJoin:
		p := readPart(r)
		if r.Err() == nil {
			return []byte(s.join(at, p)), nil
		}
	case controlJoined:
		number, index, group := r.Uint(), r.Uint(), r.String()
		do = func() error { s.joined(at, number, index, group); return nil }
	case controlPost, controlPostQuiet:
		list := ReadList(r)
		if r.Err() == nil {
			return s.post(at, list, op == controlPostQuiet), nil
		}
	default:
		return nil, format.Unknown("anomaly operation %d", op)
	}
	if r.Err() != nil {
		return nil, fmt.Errorf("decode anomaly request: %w", r.Err())
	}
	return nil, do()
}

func readIDs(r *wire.Reader) []string {
	ids := make([]string, r.Count(1))
	for i := range ids {
		ids[i] = r.String()
	}
	return ids
}

func (s *State) maintain(id string, until int64) error {
	dev, ok := s.devices.Find(id)
	if !ok {
		return fmt.Errorf("device %q: %w", id, device.ErrNotFound)
	}
	s.watches.At(dev).until = until
	return nil
}

// setTarget changes the detector for good; 0 keeps the default.
func (s *State) setTarget(perMonth float64) error {
	p := s.usual.Params()
	p.EndAfter = s.endAfter
	if perMonth != 0 {
		p.AlarmsPerDeviceMonth = perMonth
	}
	if err := p.Validate(); err != nil {
		return err
	}
	s.target = perMonth
	s.setDetector(p)
	return nil
}

func (s *State) setEndAfter(after time.Duration) error {
	p := s.detector.Params()
	p.EndAfter = after
	if err := p.Validate(); err != nil {
		return fmt.Errorf("%w: %w", device.ErrInvalid, err)
	}
	s.endAfter = after
	s.setDetector(p)
	return nil
}

// EndsAfter returns anomaly.Params.EndAfter.
func (s *State) EndsAfter() time.Duration { return s.endAfter }

func (s *State) setDetector(p anomaly.Params) {
	s.detector = anomaly.New(p).Unrounded()
	if s.replaysWithoutGrading() {
		s.detector = s.earlierDetector()
		return
	}
	s.grading.begin(s.devices.Series.Len())
	if s.replaysWithoutFaultKeys() {
		s.detector = s.detector.Level21()
	}
}

// Settings are the false alarms that a device may raise in 30 days, and what sensors
// can measure.
func (s *State) Settings() (perMonth float64, ranges []Range) {
	return s.detector.Params().AlarmsPerDeviceMonth, s.ranges.named(s.devices.Names())
}
