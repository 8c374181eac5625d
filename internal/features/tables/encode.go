package tables

import (
	"cmp"
	"errors"
	"fmt"
	"time"
)

// The destinations of a key that are no position in encoder.columns.
const (
	toOther = -1
	ignored = -2
)

// errNeedsOther stops a write until the table has its jsonb column.
var errNeedsOther = errors.New("the table lacks the column for other values")

// encoder converts the rows of a batch to the columns that the batch uses.
type encoder struct {
	db      *database
	batch   *batch
	columns []*column // begins with the time and the device
	targets []int     // by key

	score, received, other int // positions; 0 if the column is not used
	attributes             map[string][]int

	misfits    misfits
	needsOther bool
}

func (db *database) newEncoder(b *batch) *encoder {
	e := &encoder{db: db, batch: b, attributes: map[string][]int{}}
	positions := map[*column]int{}
	use := func(c *column) int {
		if _, ok := positions[c]; !ok && c != nil {
			positions[c] = len(e.columns)
			e.columns = append(e.columns, c)
		}
		return positions[c]
	}
	use(db.columns[db.def.TimeColumn])
	use(db.columns[db.def.DeviceColumn])
	e.score = use(db.columns[db.def.ScoreColumn])
	e.received = use(db.columns[db.def.ReceivedColumn])
	e.other = use(db.columns[db.def.OtherColumn])
	listed := map[string]bool{}
	for _, c := range db.def.Columns {
		listed[c.Sensor] = true
		if at := use(db.columns[c.Name]); c.Attribute != "" && at > 0 {
			e.attributes[c.Attribute] = append(e.attributes[c.Attribute], at)
		}
	}
	for _, key := range b.keys {
		target := cmp.Or(use(db.sensors[key.Sensor]), toOther)
		if db.def.OtherSensors == otherIgnore && !listed[key.Sensor] {
			target = ignored
		}
		e.targets = append(e.targets, target)
	}
	return e
}

func (e *encoder) names() (names []string) {
	for _, c := range e.columns {
		names = append(names, c.name)
	}
	return names
}

// encode fills out, which has an element for each column. Of two values of a sensor, the later one stays.
func (e *encoder) encode(out []any, r row) error {
	clear(out)
	d := r[0].device
	out[0] = time.UnixMicro(r[0].time).UTC()
	out[1] = d.id
	var other map[string]any
	place := func(target int, name string, v any) {
		if target != toOther {
			if out[target] = e.columns[target].fit(v); out[target] != nil {
				delete(other, name)
				return
			}
		}
		e.noteOther(d, target, name, v)
		if other == nil {
			other = map[string]any{}
		}
		other[name] = v
	}
	var score float32
	var received int64
	for _, m := range r {
		score = max(score, m.score)
		received = max(received, m.received)
		for _, v := range e.batch.values[m.first:m.end] {
			if target := e.targets[v.key]; target != ignored {
				place(target, e.batch.keys[v.key].Sensor, e.batch.plain(v))
			}
		}
	}
	for _, a := range d.attributes {
		for _, target := range e.attributes[a.Key] {
			place(target, a.Key, storable(a.Value))
		}
	}
	if e.score > 0 {
		out[e.score] = e.columns[e.score].fit(float64(score))
	}
	if e.received > 0 {
		out[e.received] = time.UnixMicro(received).UTC()
	}
	switch {
	case len(other) > 0 && e.other > 0:
		out[e.other] = other
	case len(other) > 0 && !e.db.frozen:
		e.needsOther = true
		return errNeedsOther
	}
	return nil
}

// noteOther reports a value without a column, unless the setting has chosen JSON for it.
func (e *encoder) noteOther(d *device, target int, name string, v any) {
	if target == toOther && e.db.def.OtherSensors == otherJSON && e.other > 0 {
		return
	}
	e.misfits.add(func() string {
		cause := "has no column, because the table is full or may not be altered"
		if target != toOther {
			cause = fmt.Sprintf("does not fit the %s column %s", e.columns[target].typeName, quote(e.columns[target].name))
		}
		outcome := "it is in the column " + quote(e.db.def.OtherColumn)
		if e.other == 0 {
			outcome = "it is not in the table, which needs a jsonb column " + quote(e.db.def.OtherColumn)
		}
		return fmt.Sprintf("the value %.40q of %q on device %s %s: %s", fmt.Sprint(v), name, d.id, cause, outcome)
	})
}
