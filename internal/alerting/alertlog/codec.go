package alertlog

import (
	"slices"
	"sync"

	"github.com/sluice-iot/sluice/device"
	"github.com/sluice-iot/sluice/device/anomalies"
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/telemetry"
)

// Empty implements device.Sparse.
func (l *Log) Empty() bool { return len(l.receivers) == 0 && len(l.entries) == 0 }

// View implements device.Component.
func (l *Log) View(sync.Locker, uint32) (device.View, uint64) {
	return &view{l.receivers, slices.Clone(l.entries), l.dropped}, 1
}

type view struct {
	receivers []string
	entries   []*entry
	dropped   uint64
}

// Release implements device.View.
func (v *view) Release() {}

// Write implements device.View.
func (v *view) Write(w device.Writer) error {
	head := wire.AppendUint(appendStrings(nil, v.receivers), v.dropped)
	if err := w.Section(wire.AppendUint(head, uint64(len(v.entries)))); err != nil {
		return err
	}
	return w.Records(uint32(len(v.entries)), func(b []byte, i uint32) []byte {
		e := v.entries[i]
		b = wire.AppendUint(appendAlert(b, &e.Alert), uint64(len(e.marks)))
		for _, m := range e.marks {
			b = appendMark(wire.AppendString(b, m.receiver), m.Mark)
		}
		return b
	}, func(uint32) {})
}

// Restore implements device.Component.
func (l *Log) Restore(_ uint64, r device.Reader) error {
	var n uint64
	err := r.Section("alert log", func(in *wire.Reader) error {
		l.receivers, l.dropped, n = readStrings(in), in.Uint(), in.Uint()
		return nil
	})
	if err != nil {
		return err
	}
	return r.Records("alerts", uint32(min(n, uint64(device.None))), func(in *wire.Reader, i uint32) error {
		e := &entry{Alert: readAlert(in)}
		for range in.Count(11) {
			e.marks = append(e.marks, receiverMark{in.String(), readMark(in)})
		}
		if i > 0 && l.entries[i-1].ID >= e.ID {
			in.Fail()
		}
		if l.entries = append(l.entries, e); e.Ended != 0 {
			l.closed++
		}
		return in.Err()
	})
}

func appendAlert(b []byte, a *Alert) []byte {
	b = anomalies.AppendList(b, []telemetry.Anomaly{a.Anomaly})
	for _, s := range [...]string{a.AckedBy, a.FirstCause, a.FirstSensor, a.Groups} {
		b = wire.AppendString(b, s)
	}
	return wire.AppendInt(wire.AppendInt(wire.AppendInt(b, a.Acked), a.Raised), a.Ended)
}

func readAlert(r *wire.Reader) (a Alert) {
	if list := anomalies.ReadList(r); len(list) == 1 {
		a.Anomaly = list[0]
	} else {
		r.Fail()
	}
	a.AckedBy, a.FirstCause, a.FirstSensor, a.Groups = r.String(), r.String(), r.String(), r.String()
	a.Acked, a.Raised, a.Ended = r.Int(), r.Int(), r.Int()
	return a
}

func appendMark(b []byte, m Mark) []byte {
	return wire.AppendBool(wire.AppendInt(wire.AppendFloat(b, m.Severity), m.Time), m.Done)
}

func readMark(r *wire.Reader) Mark { return Mark{r.Float(), r.Int(), r.Bool()} }

func appendStrings(b []byte, list []string) []byte {
	b = wire.AppendUint(b, uint64(len(list)))
	for _, s := range list {
		b = wire.AppendString(b, s)
	}
	return b
}

func readStrings(r *wire.Reader) (list []string) {
	for range r.Count(1) {
		list = append(list, r.String())
	}
	return list
}
