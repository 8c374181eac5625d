package collision

import (
	"cmp"
	"maps"
	"slices"
	"sort"

	"github.com/zeebo/xxh3"
)

// Role says what a conversion does with a field. It determines the evidence that is needed to report the field.
type Role uint8

// The roles, in the order in which fields are examined.
const (
	// Accepted is a field whose use the user has declared. The conflicts that it separates are intended.
	Accepted Role = iota
	// Ignored is a field that is not stored. One conflict suffices.
	Ignored
	// Measured is a field that may be a measurement or a row number, and so differ by chance. Conflicts must be common, and
	// the field must have about the same values at all times.
	Measured
)

// Field is a part of an input record that is in neither the device ID nor the sensor name.
type Field struct {
	Name     string
	Role     Role
	Sensor   string // under which it is stored, if any
	Position int    // in the record; of two equal fields the first is reported, because keys tend to precede values
}

// Fields has the values of a record's fields.
type Fields map[Field]string

// Instant is one series at one time.
type Instant struct {
	Device, Sensor string
	Time           int64
}

// Collision is a field that separates conflicting readings, with the first conflict.
type Collision struct {
	Instant
	Field  string
	Values [2]string
}

const (
	// weightMax bounds the sample to some 30 MB. A reading weighs 1, and 1 more for each field.
	weightMax = 1 << 17
	// readingsMax bounds the readings of one instant.
	readingsMax = 1024
)

type reading struct {
	value  string
	fields Fields
}

// Detector samples readings by the hash of their instant, so that their order does not matter. The zero value is ready for use.
type Detector struct {
	sample map[Instant][]reading
	mask   uint64
	weight int
}

// Wants reports whether Add would keep a reading.
func (d *Detector) Wants(at Instant) bool { return d.samples(at) && len(d.sample[at]) < readingsMax }

func (d *Detector) samples(at Instant) bool {
	return xxh3.HashStringSeed(at.Sensor, xxh3.HashStringSeed(at.Device, uint64(at.Time)))&d.mask == 0
}

// Add records a reading. It retains fields, which the readings of a record can share.
func (d *Detector) Add(at Instant, value string, fields Fields) {
	if !d.Wants(at) {
		return
	}
	if d.sample == nil {
		d.sample = map[Instant][]reading{}
	}
	d.sample[at] = append(d.sample[at], reading{value, fields})
	d.weight += 1 + len(fields)
	if d.weight > weightMax && len(d.sample) > 1 {
		d.halve()
	}
}

func (d *Detector) halve() {
	d.mask = d.mask<<1 | 1
	for at, readings := range d.sample {
		if d.samples(at) {
			continue
		}
		for _, r := range readings {
			d.weight -= 1 + len(r.fields)
		}
		delete(d.sample, at)
	}
}

// Find returns the field that best separates the conflicts, or nil.
func (d *Detector) Find() *Collision {
	var best *evidence
	for _, field := range d.suspects() {
		if best != nil && best.role != field.Role {
			break
		}
		if e := d.examine(field); e.separates() && (best == nil || len(e.distinct) < len(best.distinct)) {
			best = e
		}
	}
	if best == nil || best.role == Accepted {
		return nil
	}
	return &best.first
}

// suspects returns the fields of conflicting readings.
func (d *Detector) suspects() []Field {
	all := Fields{}
	for _, readings := range d.sample {
		if firstConflict(readings) < 0 {
			continue
		}
		for _, r := range readings {
			maps.Copy(all, r.fields)
		}
	}
	sorted := slices.Collect(maps.Keys(all))
	sort.SliceStable(sorted, func(i, j int) bool {
		a, b := &sorted[i], &sorted[j]
		return cmp.Or(cmp.Compare(a.Role, b.Role), cmp.Compare(a.Position, b.Position), cmp.Compare(a.Name, b.Name)) < 0
	})
	return sorted
}

func firstConflict(readings []reading) int {
	return slices.IndexFunc(readings, func(r reading) bool { return r.value != readings[0].value })
}

// evidence is what the sample says about one field.
type evidence struct {
	role      Role
	first     Collision
	readings  int
	repeats   int // readings after the first of their instant
	conflicts int // distinct values after the first of their instant
	remaining int // conflicts if the field were part of the series
	widest    int // the most values of the field at one instant
	distinct  map[string]bool
}

func (d *Detector) examine(field Field) *evidence {
	e := &evidence{role: field.Role, distinct: map[string]bool{}}
	for at, readings := range d.sample {
		if at.Sensor == field.Sensor && field.Role != Accepted {
			continue
		}
		e.add(field, readings)
		i := firstConflict(readings)
		if i >= 0 && (e.first.Field == "" || at.before(e.first.Instant)) {
			e.first = Collision{at, field.Name, [2]string{readings[0].value, readings[i].value}}
		}
	}
	return e
}

func (i Instant) before(o Instant) bool {
	return cmp.Or(cmp.Compare(i.Time, o.Time), cmp.Compare(i.Device, o.Device), cmp.Compare(i.Sensor, o.Sensor)) < 0
}

func (e *evidence) add(field Field, readings []reading) {
	values := map[string]bool{}
	sources := map[string]bool{}
	pairs := map[[2]string]bool{}
	for _, r := range readings {
		source := r.fields[field]
		values[r.value] = true
		sources[source] = true
		pairs[[2]string{source, r.value}] = true
		e.distinct[source] = true
	}
	e.readings += len(readings)
	e.repeats += len(readings) - 1
	e.conflicts += len(values) - 1
	e.remaining += len(pairs) - len(sources)
	e.widest = max(e.widest, len(sources))
}

func (e *evidence) separates() bool {
	if e.role == Ignored { // it may take two fields, such as a meter and its phase, to separate all conflicts
		return e.conflicts > 0 && e.remaining*10 <= e.conflicts*9
	}
	if e.conflicts == 0 || e.remaining*10 > e.conflicts { // a source may correct some of its values
		return false
	}
	recurs := len(e.distinct)*4 <= e.widest*5 || e.widest == readingsMax
	common := e.repeats*3 >= e.readings && e.conflicts > 1
	return e.role == Accepted || recurs && common
}
