package anomalies

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/internal/lib/format"
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/telemetry"
)

// EdgeKind is the number of the component Edge.
const EdgeKind device.Kind = 33

// The operations of Edge. All are harmless to repeat.
const (
	edgeReport  = 1
	edgeAbandon = 2
	edgeResume  = 3
)

// ReportEdge is the request with the latest state of a site's alert. cleared is set if a rule's condition has ended.
func ReportEdge(site string, a *telemetry.Anomaly, cleared bool) []byte {
	b := append(device.Request(EdgeKind, feature.Edge), edgeReport)
	return appendAnomaly(wire.AppendBool(wire.AppendString(b, site), cleared), a)
}

// ResumeEdge is ReportEdge for an alert whose opening was announced before, even if a restore has lost it since.
func ResumeEdge(site string, a *telemetry.Anomaly, cleared bool) []byte {
	b := append(device.Request(EdgeKind, feature.Safeguards), edgeResume)
	return appendAnomaly(wire.AppendBool(wire.AppendString(b, site), cleared), a)
}

// EdgeAlert is an alert that an agent has open.
type EdgeAlert struct {
	Site, Device     string
	ID, Alias        string // both are AgentIDs; Alias is that of a clone, if any
	Opened, Received int64
}

// Abandon is the request that closes the alert, because its agent never will.
func (a *EdgeAlert) Abandon() []byte {
	b := append(device.Request(EdgeKind, feature.Edge), edgeAbandon)
	return wire.AppendString(wire.AppendString(b, a.Device), a.ID)
}

// Apply implements device.Component.
func (g *Edge) Apply(at device.At, request []byte) ([]byte, error) {
	in := wire.NewReader(request)
	switch op := in.Byte(); op {
	case edgeReport, edgeResume:
		if site, cleared, a := in.String(), in.Bool(), decodeAnomaly(in); in.Err() == nil && a.Device != "" {
			return nil, g.report(at, site, &a, cleared, op == edgeResume)
		}
		in.Fail()
	case edgeAbandon:
		dev, known := g.s.devices.Find(in.String())
		if id := in.String(); in.Err() == nil && known && g.devices[dev] != nil {
			g.closeIf(at, dev, at.Now, func(r *edgeRecord) bool { return AgentID(r.ID) == id })
		}
	default:
		return nil, format.Unknown("edge alert operation %d", op)
	}
	if in.Err() != nil {
		return nil, fmt.Errorf("decode edge alert request: %w", in.Err())
	}
	return nil, nil
}

// Query implements device.Component. The request is a site, or empty for all. The response is a list of EdgeAlert as JSON.
func (g *Edge) Query(lock sync.Locker, site []byte) ([]byte, error) {
	var open []EdgeAlert
	lock.Lock()
	for _, d := range g.devices {
		for i := range d.open {
			if r := &d.open[i]; len(site) == 0 || r.site == string(site) {
				open = append(open, EdgeAlert{r.site, r.Device, AgentID(r.ID), r.alias, r.Opened, r.received})
			}
		}
	}
	lock.Unlock()
	return json.Marshal(open)
}

// due returns the devices whose deferred alerts can be listed, in ascending order.
func (g *Edge) due(now int64) (devices []uint32) {
	for dev, d := range g.devices {
		if slices.ContainsFunc(d.open, func(r edgeRecord) bool { return r.deferred }) && !g.s.suppressed(dev, now) {
			devices = append(devices, dev)
		}
	}
	slices.Sort(devices)
	return devices
}

// Due implements device.Component.
func (g *Edge) Due(now, since int64) bool { return since > 0 && len(g.due(now)) > 0 }

// Tick implements device.Component.
func (g *Edge) Tick(at device.At, since int64) {
	if since == 0 {
		return
	}
	for _, dev := range g.due(at.Now) {
		for i := range g.devices[dev].open {
			if r := &g.devices[dev].open[i]; r.deferred {
				g.list(at, dev, r, false)
			}
		}
	}
}

// Empty implements device.Sparse.
func (g *Edge) Empty() bool { return len(g.devices) == 0 }

// Forget implements device.Forgetter. State closes the anomalies.
func (g *Edge) Forget(_ device.At, id string, _ bool) {
	if dev, ok := g.s.devices.Find(id); ok {
		delete(g.devices, dev)
	}
}

// Take implements device.Taker.
func (g *Edge) Take(from device.Component, m *device.Move) {
	for _, dev := range m.Devices {
		if d := from.(*Edge).devices[dev.From]; d != nil {
			taken := *d
			taken.open, taken.seen = slices.Clone(d.open), slices.Clone(d.seen)
			g.devices[dev.To] = &taken
		}
	}
}

type edgeView []byte

func (v edgeView) Write(w device.Writer) error { return w.Section(v) }

func (edgeView) Release() {}

// View implements device.Component.
func (g *Edge) View(sync.Locker, uint32) (device.View, uint64) {
	b := wire.AppendUint(nil, uint64(len(g.devices)))
	for _, dev := range slices.Sorted(maps.Keys(g.devices)) {
		d := g.devices[dev]
		b = wire.AppendBool(wire.AppendUint(b, uint64(dev)), d.monitored)
		b = wire.AppendInt(wire.AppendInt(wire.AppendInt(b, d.period.From), d.period.To), d.direct)
		b = wire.AppendUint(b, uint64(len(d.open)))
		for i := range d.open {
			r := &d.open[i]
			b = wire.AppendString(wire.AppendString(appendAnomaly(b, &r.Anomaly), r.site), r.alias)
			b = wire.AppendBool(wire.AppendBool(wire.AppendInt(b, r.received), r.deferred), r.adopted)
		}
		b = wire.AppendUint(b, uint64(len(d.seen)))
		for _, hash := range d.seen {
			b = wire.AppendUint(b, hash)
		}
	}
	return edgeView(b), 1
}

// Restore implements device.Component.
func (g *Edge) Restore(_ uint64, r device.Reader) error {
	return r.Section("edge alerts", func(in *wire.Reader) error {
		for range in.Count(7) {
			dev := in.Uint()
			if dev >= uint64(g.s.devices.Devices.Len()) {
				return fmt.Errorf("unknown device number %d", dev)
			}
			d := &edgeDevice{monitored: in.Bool(), period: Period{in.Int(), in.Int()}, direct: in.Int()}
			for range in.Count(54) {
				d.open = append(d.open, edgeRecord{decodeAnomaly(in), in.String(), in.String(), in.Int(), in.Bool(), in.Bool()})
			}
			for range in.Count(1) {
				d.seen = append(d.seen, in.Uint())
			}
			g.devices[uint32(dev)] = d
		}
		return nil
	})
}
