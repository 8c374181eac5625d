package monitor

import (
	"github.com/sluice-iot/sluice/anomaly"
	"github.com/sluice-iot/sluice/internal/edge/reduce"
	"github.com/sluice-iot/sluice/internal/features/alerts/rules"
	"github.com/sluice-iot/sluice/internal/protocol/edgeproto"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/anomalies"
	"github.com/sluice-iot/sluice/shard/device/attributes"
	"github.com/sluice-iot/sluice/shard/device/filter"
	"github.com/sluice-iot/sluice/shard/device/quarantine"
	"github.com/sluice-iot/sluice/shard/device/readings"
	"github.com/sluice-iot/sluice/shard/device/sensor"
	"github.com/sluice-iot/sluice/telemetry"
	"github.com/sluice-iot/sluice/telemetry/block"
)

// host is the state that a snapshot replaces.
type host struct {
	head
	devices    *device.Registry
	attributes *attributes.State
	anomalies  *anomalies.State
	readings   *readings.State
	rules      *rules.State
	declared   *sensor.State
	locals     device.Column[local]
	reducer    reduce.Reducer

	// The rest is derived.
	models     []*model
	modelBytes int64
	sensors    int
	open       map[string]int  // alerts by device, except for missing data
	unusable   error           // the reason why Analytics cannot be applied
	problems   map[string]bool // since the limits or models last changed
	cleared    []string        // IDs of the anomalies whose rules have cleared since the last collect
	block      block.Block
	subject    subject
}

// local is the monitor's own state of a device.
type local struct {
	latest    int64  // time of its newest scored message
	epoch     uint32 // in which that was received
	agentTime bool   // its times come from the agent's clock
	excluded  string // the reason why the cluster monitors it
	streams   []*stream
}

func newHost() *host {
	h := &host{devices: device.NewRegistry(), open: map[string]int{}, problems: map[string]bool{}}
	h.Open, h.subject.h = map[string]*record{}, h
	h.devices.PerDevice(&h.locals)
	h.attributes = attributes.New(h.devices)
	// Without attributes, the detectors form no alert groups, which span shards.
	h.anomalies = anomalies.New(0, anomaly.New(anomaly.DefaultParams()), h.devices, attributes.New(h.devices))
	h.anomalies.Unreplicated = true
	h.anomalies.Muted = h.muted
	h.readings = readings.New(0, false, h.devices, h.attributes, h.anomalies, &quarantine.State{})
	subjectOf := func(dev uint32) filter.Device {
		h.subject.dev = dev
		return &h.subject
	}
	h.declared = sensor.NewState(h.devices, h.readings.States, subjectOf)
	h.readings.Declarations = h.declared
	h.anomalies.Declarations = h.declared
	h.rules = rules.New(rules.Deps{
		Devices: h.devices, Attributes: h.attributes, Texts: h.readings.States, Anomalies: h.anomalies,
		Device: subjectOf, Sensors: h.declared,
		Shadow: func(id, key string) (string, bool) {
			value, ok := h.Analytics.Devices[id].Shadow[key]
			return value, ok
		},
		Cleared: func(id string) { h.cleared = append(h.cleared, id) },
	})
	h.readings.Observer = h.rules
	h.declared.OnChange = h.rules.Redeclared
	h.attributes.OnChange = h.rules.AttributeChanged
	h.devices.Raise(level)
	h.readings.Raise(level)
	h.anomalies.Raise(device.At{Level: level})
	h.anomalies.Convert()
	return h
}

// next begins a log entry.
func (h *host) next() device.At {
	h.Index++
	return device.At{Index: h.Index, Now: h.Now, Level: level}
}

// request applies a request of package anomalies.
func (h *host) request(request []byte) error {
	e, err := device.ReadEntry(device.Stamp(request, h.Now))
	if err == nil {
		_, err = h.anomalies.Apply(h.next(), e.Body)
	}
	return err
}

// each yields the numbers and IDs of all devices.
func (h *host) each(yield func(uint32, string) bool) {
	for dev := range h.devices.Devices.Len() {
		if id := h.devices.Devices.Peek(dev).ID; id != "" && !yield(dev, id) {
			return
		}
	}
}

// apply passes a message through the components, without the attributes that no rule needs.
func (h *host) apply(dev uint32, m *edgeproto.Message, clockBehind bool) []readings.Mark {
	b := &h.block
	b.Devices = append(b.Devices[:0], m.Device)
	b.Sensors, b.Readings, b.Keys, b.Values, b.Attributes = b.Sensors[:0], b.Readings[:0], b.Keys[:0], b.Values[:0], b.Attributes[:0]
	for i, r := range m.Readings {
		b.Sensors, b.Readings = append(b.Sensors, r.Sensor), append(b.Readings, block.Reading{Sensor: uint32(i), Value: r.Value})
	}
	for _, a := range m.Attributes {
		if n := uint32(len(b.Keys)); h.rules.Uses(a.Key) || h.declared.SelectsBy(a.Key) {
			b.Keys, b.Values, b.Attributes = append(b.Keys, a.Key), append(b.Values, a.Value), append(b.Attributes, block.Attribute{Key: n, Value: n})
		}
	}
	b.Messages = append(b.Messages[:0], block.Entry{
		Time: m.Time, Received: h.Now, Readings: block.Range{To: uint32(len(b.Readings))}, Attributes: block.Range{To: uint32(len(b.Attributes))},
		Quarantined: -1, NoTime: m.NoTime, ClockUnset: m.ClockUnset, Quiet: m.Backfill == telemetry.BackfillQuiet, Derived: m.Derived,
	})
	h.sensors -= h.sensorsOf(dev)
	marks := h.readings.ApplyMessage(h.next(), b, clockBehind)
	h.sensors += h.sensorsOf(dev)
	return marks
}

// subject is a device as the selector of a rule sees it, which uses only the ID and attributes.
type subject struct {
	h   *host
	dev uint32
}

func (x *subject) ID() string { return x.h.devices.Devices.Peek(x.dev).ID }

// Attribute prefers the value that the device has reported, which may not have reached the cluster yet.
func (x *subject) Attribute(key string) (string, bool) {
	value, ok := x.h.attributes.Value(x.dev, key)
	if !ok {
		value, ok = x.h.Analytics.Devices[x.ID()].Attributes[key]
	}
	return value, ok
}

func (*subject) Seen() (first, last int64)                     { return 0, 0 }
func (*subject) Worst() (float64, bool)                        { return 0, false }
func (*subject) State() string                                 { return "" }
func (*subject) Measure(filter.Measure, int64) (float64, bool) { return 0, false }
