package window

import (
	"encoding/binary"
	"errors"
	"math"
	"unique"

	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/telemetry"
)

// A page is a sequence of groups. Each has three strings: a device, some of its rows, and some of its changes.
type group struct{ device, rows, changes []byte }

// ErrUnreadable means that a buffer must be built again.
var ErrUnreadable = errors.New("the file of the batch window is unreadable")

// groupEncoder consumes the rows and changes of a batch, which are both sorted by device.
type groupEncoder struct {
	devices []string
	rows    []telemetry.Row
	changes []telemetry.Change
	scratch []byte
}

func (e *groupEncoder) more() bool { return len(e.rows)+len(e.changes) > 0 }

// device returns the device of the next group.
func (e *groupEncoder) device() string {
	switch {
	case len(e.rows) == 0:
		return e.changes[0].Device
	case len(e.changes) == 0:
		return e.devices[e.rows[0].Device]
	}
	return min(e.changes[0].Device, e.devices[e.rows[0].Device])
}

// take removes the contents of the next group.
func (e *groupEncoder) take(device string) (rows []telemetry.Row, changes []telemetry.Change) {
	n := 0
	for n < min(len(e.rows), pageItems) && e.devices[e.rows[n].Device] == device {
		n++
	}
	rows, e.rows = e.rows[:n], e.rows[n:]
	n = 0
	for n < min(len(e.changes), pageItems) && e.changes[n].Device == device {
		n++
	}
	changes, e.changes = e.changes[:n], e.changes[n:]
	return rows, changes
}

// rowTail is the size of a row's value, score, quality and flag Again.
const rowTail = 8 + 4 + 1 + 1

func flag(set bool) byte {
	if set {
		return 1
	}
	return 0
}

func (e *groupEncoder) append(page []byte, device string, rows []telemetry.Row, changes []telemetry.Change) []byte {
	page = wire.AppendString(page, device)
	b := e.scratch[:0]
	var previous int64
	for i := range rows {
		r := &rows[i]
		b = wire.AppendUint(b, uint64(r.Sensor))
		b = wire.AppendInt(b, r.Time-previous)
		b = wire.AppendInt(b, r.Received-r.Time)
		b = binary.LittleEndian.AppendUint64(b, math.Float64bits(r.Value))
		b = binary.LittleEndian.AppendUint32(b, math.Float32bits(r.Score))
		b = append(b, byte(r.Quality), flag(r.Again))
		previous = r.Time
	}
	page = wire.AppendString(page, b)
	b = b[:0]
	for i := range changes {
		c := &changes[i]
		b = wire.AppendString(b, c.Attribute)
		b = wire.AppendString(b, c.Value)
		b = wire.AppendInt(b, c.Time)
		b = wire.AppendUint(b, c.Position)
		b = append(b, flag(c.Gone))
	}
	e.scratch = b
	return wire.AppendString(page, b)
}

func readGroup(in *wire.Reader) (group, error) {
	g := group{device: in.Blob(), rows: in.Blob(), changes: in.Blob()}
	if in.Err() != nil {
		return g, ErrUnreadable
	}
	return g, nil
}

// appendRows decodes the rows without their Device.
func (g *group) appendRows(rows []telemetry.Row) ([]telemetry.Row, error) {
	var r telemetry.Row
	for in := wire.NewReader(g.rows); in.Len() > 0; {
		r.Sensor = uint32(in.Uint())
		r.Time += in.Int()
		r.Received = r.Time + in.Int()
		tail := in.Bytes(rowTail)
		if in.Err() != nil {
			return nil, ErrUnreadable
		}
		r.Value = math.Float64frombits(binary.LittleEndian.Uint64(tail))
		r.Score = math.Float32frombits(binary.LittleEndian.Uint32(tail[8:]))
		r.Quality = telemetry.Quality(tail[12])
		r.Again = tail[13] != 0
		rows = append(rows, r)
	}
	return rows, nil
}

func (g *group) appendChanges(changes []telemetry.Change, device string) ([]telemetry.Change, error) {
	for in := wire.NewReader(g.changes); in.Len() > 0; {
		c := telemetry.Change{Device: device}
		c.Attribute = unique.Make(string(in.Blob())).Value()
		c.Value = in.String()
		c.Time = in.Int()
		c.Position = in.Uint()
		c.Gone = in.Byte() != 0
		if in.Err() != nil {
			return nil, ErrUnreadable
		}
		changes = append(changes, c)
	}
	return changes, nil
}
