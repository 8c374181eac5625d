package anomalies

import (
	"fmt"
	"maps"
	"slices"

	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/store/alertquery"
	"github.com/sluice-iot/sluice/telemetry"
)

func appendAnomaly(b []byte, a *telemetry.Anomaly) []byte { return alertquery.Append(b, a) }

func decodeAnomaly(r *wire.Reader) telemetry.Anomaly { return alertquery.Read(r) }

// AppendList encodes anomalies, which ReadList reads.
func AppendList(b []byte, as []telemetry.Anomaly) []byte {
	b = wire.AppendUint(b, uint64(len(as)))
	for i := range as {
		b = appendAnomaly(b, &as[i])
	}
	return b
}

// ReadList reads what AppendList wrote; errors latch in r.
func ReadList(r *wire.Reader) []telemetry.Anomaly {
	var as []telemetry.Anomaly
	for range r.Count(49) {
		as = append(as, decodeAnomaly(r))
	}
	return as
}

// listView is a copy of the list for a snapshot.
type listView struct {
	head     []byte
	alerts   []alert
	horizons map[string]int64
}

func (l *alerts) view() *listView {
	v := &listView{alerts: make([]alert, 0, l.tree.Len()), horizons: maps.Clone(l.horizons)}
	for a := range l.all {
		v.alerts = append(v.alerts, *a)
	}
	v.head = wire.AppendInt(nil, l.horizon)
	for _, n := range [...]uint64{l.base, l.next, uint64(len(v.alerts)), uint64(len(v.horizons))} {
		v.head = wire.AppendUint(v.head, n)
	}
	return v
}

func (v *listView) write(w device.Writer) error {
	if err := w.Section(v.head); err != nil {
		return err
	}
	err := w.Records(uint32(len(v.alerts)), func(b []byte, i uint32) []byte {
		a := &v.alerts[i]
		b = wire.AppendUint(wire.AppendUint(append(b, byte(a.section)), a.number), a.changed)
		return appendAnomaly(wire.AppendBool(b, a.quiet), &a.Anomaly)
	}, func(uint32) {})
	if err != nil {
		return err
	}
	devices := slices.Sorted(maps.Keys(v.horizons))
	return w.Records(uint32(len(devices)), func(b []byte, i uint32) []byte {
		return wire.AppendInt(wire.AppendString(b, devices[i]), v.horizons[devices[i]])
	}, func(uint32) {})
}

func (l *alerts) restore(r device.Reader) error {
	var listed, horizons uint32
	err := r.Section("alert list", func(in *wire.Reader) error {
		l.horizon, l.base, l.next = in.Int(), max(1, in.Uint()), max(1, in.Uint())
		listed, horizons = uint32(in.Uint()), uint32(in.Uint())
		return in.Err()
	})
	if err != nil {
		return err
	}
	err = r.Records("alerts", listed, func(in *wire.Reader, _ uint32) error {
		a := alert{section: section(in.Byte()), number: in.Uint(), changed: in.Uint(), quiet: in.Bool(), Anomaly: decodeAnomaly(in)}
		if a.section >= sections {
			return fmt.Errorf("alert %q has the invalid section %d", a.ID, a.section)
		}
		l.insert(a)
		return in.Err()
	})
	if err != nil {
		return err
	}
	return r.Records("horizons of findings", horizons, func(in *wire.Reader, _ uint32) error {
		id := in.String()
		l.horizons[id] = in.Int()
		return in.Err()
	})
}
