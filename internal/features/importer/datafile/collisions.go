package datafile

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/collision"
)

// collisions reads the rows as they would be stored, and refuses a format that merges several sources into one series.
func (d *decider) collisions() error {
	if len(d.times) == 0 || d.several >= 0 {
		return nil
	}
	if e := d.times[0].best(); e.disorder() == 0 && e.changes() == e.read-1 { // no time repeats
		return nil
	}
	fields := map[int]collision.Field{}
	for i, c := range d.f.Columns {
		if role, ok := d.collisionRole(i); ok {
			fields[i] = collision.Field{Name: c.Name, Role: role, Sensor: c.Is, Position: i}
		}
	}
	if len(fields) == 0 {
		return nil
	}
	c, err := d.findCollision(fields)
	if c == nil {
		return err
	}
	conflict := fmt.Sprintf("%s is both %s and %s at %s", shown(c.Sensor), c.Values[0], c.Values[1], time.UnixMicro(c.Time).UTC().Format(time.RFC3339))
	return d.unclear("%s, and column %s separates these rows: specify its role with --device %[3]s, --map %[3]s=@sensor or a --time template; "+
		"--map %[3]s=@skip merges the rows, and --map %[3]s=%[3]s also stores it as a sensor", conflict, shown(c.Field), argument(shown(c.Field)))
}

// collisionRole returns false for a column that cannot name a source.
func (d *decider) collisionRole(i int) (collision.Role, bool) {
	c, name := &d.p.columns[i], d.names[i]
	is := d.f.Columns[i].Is
	text := c.texts > c.numbers
	switch why := d.why(i); {
	case !c.varies() || name == "" || is != IsSkip && is != IsAttribute && !isSensor(is) || !text && (!c.whole || c.bools > 0):
		return 0, false
	case slices.ContainsFunc(d.opt.Map, func(m string) bool { return m == name+"="+IsSkip || m == name+"="+name }):
		return collision.Accepted, true
	case slices.Contains(d.opt.Sensors, name) || nameIs(name, besideNames) || hasWord(name, remarkWords) || hasWord(name, stateWords),
		text && d.mostly(i, func(cell string) bool { return strings.HasPrefix(cell, "{") }):
		return 0, false
	case why == "row number" || numbersRecords(name) || isSensor(is):
		return collision.Measured, true
	case why == "identifier" || why == "metadata" || why == "" && text:
		return collision.Ignored, true
	default:
		return collision.Measured, why == ""
	}
}

// numbersRecords reports whether a name suggests a different value in every record, which would separate any two.
func numbersRecords(name string) bool {
	stem, ok := strings.CutSuffix(plainName(name), "id")
	return ok && slices.Contains([]string{"", "uu", "gu", "row", "record", "event", "message", "msg", "reading", "log"}, stem)
}

func (d *decider) findCollision(columns map[int]collision.Field) (*collision.Collision, error) {
	rs, done, err := d.file.records(true, d.header)
	if err != nil {
		return nil, err
	}
	defer done()
	r, err := newReader(d.f, rs)
	if err != nil {
		return nil, err
	}
	var detector collision.Detector
	var row Row
	for r.next(&row) == nil { // the import reports a read error when it reaches it
		var fields collision.Fields
		row.Values = append(row.Values, row.Marked...)
		for _, v := range row.Values {
			at := collision.Instant{Device: row.Device, Sensor: v.Sensor, Time: row.Time}
			if !detector.Wants(at) {
				continue
			}
			if fields == nil {
				fields = collision.Fields{}
				for i, field := range columns {
					fields[field] = clip(cellAt(r.rec.cells, i))
				}
			}
			detector.Add(at, string(v.Text), fields)
		}
	}
	return detector.Find(), nil
}
