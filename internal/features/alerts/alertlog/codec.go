package alertlog

import (
	"iter"
	"slices"
	"sync"

	"github.com/sluice-iot/sluice/anomaly"
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/anomalies"
	"github.com/sluice-iot/sluice/telemetry"
)

// Version is the latest version of the snapshot.
const Version = 2

// Empty implements device.Sparse.
func (l *Log) Empty() bool { return len(l.receivers) == 0 && l.byID.Len() == 0 }

// View implements device.Component.
func (l *Log) View(_ sync.Locker, level uint32) (device.View, uint64) {
	head := wire.AppendUint(appendStrings(nil, l.receivers), l.dropped)
	v := &view{head: wire.AppendUint(head, uint64(l.byID.Len())), entries: l.all(), version: 1}
	if !replaysWithoutTypedAlerts(level) {
		v.version = Version
		v.head = appendLoss(wire.AppendBool(v.head, l.upgraded), l.loss)
	}
	return v, v.version
}

type view struct {
	head    []byte
	entries iter.Seq[*entry]
	version uint64
}

// Release implements device.View.
func (v *view) Release() {}

// Write implements device.View.
func (v *view) Write(w device.Writer) error {
	if err := w.Section(v.head); err != nil {
		return err
	}
	entries := slices.Collect(v.entries)
	return w.Records(uint32(len(entries)), func(b []byte, i uint32) []byte {
		e := entries[i]
		b = wire.AppendUint(appendAlert(b, &e.Alert), uint64(len(e.marks)))
		for _, m := range e.marks {
			b = appendMark(wire.AppendString(b, m.receiver), m.Mark)
		}
		if v.version >= Version {
			b = appendExtension(b, e.Labels, e.Events)
		}
		return b
	}, func(uint32) {})
}

// Restore implements device.Component.
func (l *Log) Restore(version uint64, r device.Reader) error {
	var n uint64
	err := r.Section("alert log", func(in *wire.Reader) error {
		l.receivers, l.dropped, n = readStrings(in), in.Uint(), in.Uint()
		if version >= Version {
			l.upgraded, l.loss = in.Bool(), readLoss(in)
		}
		return nil
	})
	if err != nil {
		return err
	}
	return r.Records("alerts", uint32(min(n, uint64(device.None))), func(in *wire.Reader, _ uint32) error {
		e := &entry{Alert: readAlert(in)}
		for range in.Count(11) {
			e.marks = append(e.marks, receiverMark{in.String(), readMark(in)})
		}
		if version >= Version {
			readExtension(in, &e.Alert)
		}
		if last, ok := l.byID.Max(); ok && last.ID >= e.ID {
			in.Fail()
		}
		l.put(e)
		return in.Err()
	})
}

func appendLoss(b []byte, loss Loss) []byte {
	b = wire.AppendUint(wire.AppendInt(b, loss.Time), uint64(len(loss.Devices)))
	for _, d := range loss.Devices {
		b = wire.AppendUint(wire.AppendString(b, d.Device), d.Alerts)
	}
	return b
}

func readLoss(r *wire.Reader) Loss {
	loss := Loss{Time: r.Int()}
	for range r.Count(2) {
		loss.Devices = append(loss.Devices, DeviceLoss{r.String(), r.Uint()})
	}
	return loss
}

func appendExtension(b []byte, labels telemetry.AlertAttributes, events []Event) []byte {
	b = wire.AppendUint(wire.AppendString(b, string(labels)), uint64(len(events)))
	for i := range events {
		e := &events[i]
		b = wire.AppendUint(wire.AppendInt(wire.AppendInt(b, e.Number), e.Time), e.Index)
		b = anomalies.AppendList(append(b, byte(e.Transition)), []telemetry.Anomaly{e.Anomaly})
	}
	return b
}

func readExtension(r *wire.Reader, a *Alert) {
	a.Labels = telemetry.AlertAttributes(r.String())
	for range r.Count(50) {
		a.Events = append(a.Events, Event{r.Int(), r.Int(), r.Uint(), anomaly.Transition(r.Byte()), readAnomaly(r)})
	}
}

func readAnomaly(r *wire.Reader) telemetry.Anomaly {
	list := anomalies.ReadList(r)
	if len(list) != 1 {
		r.Fail()
		return telemetry.Anomaly{}
	}
	return list[0]
}

func appendAlert(b []byte, a *Alert) []byte {
	b = anomalies.AppendList(b, []telemetry.Anomaly{a.Anomaly})
	for _, s := range [...]string{a.AckedBy, a.FirstCause, a.FirstSensor, a.Groups} {
		b = wire.AppendString(b, s)
	}
	return wire.AppendInt(wire.AppendInt(wire.AppendInt(b, a.Acked), a.Raised), a.Ended)
}

func readAlert(r *wire.Reader) (a Alert) {
	a.Anomaly = readAnomaly(r)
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
