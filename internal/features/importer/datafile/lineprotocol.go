package datafile

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"

	"github.com/sluice-iot/sluice/telemetry"
	"github.com/sluice-iot/sluice/telemetry/devicetag"
	lineprotocol "github.com/sluice-iot/sluice/telemetry/influx"
	naming "github.com/sluice-iot/sluice/telemetry/series"
)

// points reads InfluxDB line protocol. The raw text of a record is the payload that /write makes of its point.
type points struct {
	l      *lines
	parser *lineprotocol.Reader
}

// untagged stands for the device of a point that names none.
const untagged = "sluice-untagged-point"

var errUntagged = errors.New("no device tag found: use --device TAG or --device-id")

func newPoints(r io.Reader, f *Format, tags *devicetag.Survey) (*points, error) {
	precision, err := lineprotocol.ParsePrecision(cmp.Or(f.TimeUnit, "auto"))
	if err != nil {
		return nil, fmt.Errorf("--time-unit: %w", err)
	}
	rule := naming.Rule{Device: untagged}
	if tags != nil {
		rule.Unmatched = tags.Add
	}
	if f.Device != "" {
		rule.DeviceLabels = []string{f.Device}
	} else if f.DeviceID == "" {
		rule.DeviceLabels = lineprotocol.DeviceTags()
	}
	return &points{l: newLines(r, '\n'), parser: lineprotocol.NewReader(nil, rule, precision)}, nil
}

// isExportHeader reports whether a line is a comment, or a statement that influx_inspect export writes.
func isExportHeader(line []byte) bool {
	return len(line) == 0 || line[0] == '#' || bytes.HasPrefix(line, []byte("CREATE DATABASE ")) || bytes.HasPrefix(line, []byte("CREATE RETENTION POLICY "))
}

// isLineProtocol reports whether at least half of the first lines are points.
func isLineProtocol(head []byte) bool {
	parser := lineprotocol.NewReader(nil, naming.Rule{Device: untagged}, lineprotocol.Auto)
	seen, valid := 0, 0
	for line := range bytes.Lines(head) {
		if line = bytes.TrimSpace(line); isExportHeader(line) {
			continue
		}
		// A log line that begins with a date is not a point.
		if _, err := parser.Point(line); err == nil && digits(line) == 0 {
			valid++
		}
		if seen++; seen == sampleRows {
			break
		}
	}
	return valid > 0 && valid*2 >= seen
}

// next implements records.
func (p *points) next(r *record) error {
	*r = record{line: p.l.number + 1, offset: p.l.offset}
	text, long, err := p.l.next()
	switch text = bytes.TrimLeft(bytes.TrimPrefix(text, joinedMark), " \t"); {
	case err != nil:
	case long:
		r.err = errLong
	case isExportHeader(text):
		r.blank = true
	default:
		r.point = text
		if r.raw, r.err = p.parser.Point(text); errors.Is(r.err, lineprotocol.ErrOpenString) {
			p.continued(r, bytes.Clone(text))
		}
	}
	r.last, r.next = p.l.number, p.l.offset
	return err
}

// continued reads a point with line breaks in a string. A string that never ends costs only its first line.
func (p *points) continued(r *record, text []byte) {
	from := 0
	for count := int64(1); count <= breaksMax && from < quotedBytesMax; count++ {
		end, next, ok := p.l.at(from)
		if !ok {
			return
		}
		text, from = append(append(text, '\n'), trimEnd(p.l.buf[p.l.start+from:p.l.start+end])...), next
		payload, err := p.parser.Point(text)
		if err == nil {
			r.raw, r.err = payload, nil
			r.point = text
			p.l.take(next, count)
		}
		if !errors.Is(err, lineprotocol.ErrOpenString) {
			return
		}
	}
}

func (p *points) ready() bool { return p.l.ready() }

// point fills a row from the payload of a point.
func (r *reader) point(row *Row, payload []byte) (err error) {
	each(payload, func(_, message []byte) {
		each(message, func(key, value []byte) {
			switch string(key) {
			case `"device_id"`:
				row.Device = cmp.Or(r.f.DeviceID, unquote(value))
			case `"timestamp"`:
				row.Timed = true
				row.Time, err = r.clock.micros(value, noSeries)
			case `"sensors"`:
				each(value, func(name, v []byte) {
					if !r.missing.hasNumber(v) && !r.missing.words[string(scalar(v))] {
						row.add(Value{Sensor: unquote(name), Key: append(slices.Clip(name), ':'), Text: v, Bool: v[0] == 't' || v[0] == 'f'})
					}
				})
			}
		})
	})
	if row.Device == untagged {
		return errUntagged
	}
	return err
}

// detectPoints checks the devices and times of a file in line protocol.
func (f *File) detectPoints(d *decider) error {
	if o := &f.opt; o.Time != "" || o.TimeLayout != "" || o.TimeStep > 0 || len(o.Sensors)+len(o.Map)+len(o.Quality) > 0 {
		return errors.New("line protocol has no columns to map: only --device, --device-id, --time-unit, --time-from, --time-to and --no-value apply")
	}
	if f.Format.Topics {
		f.Format.DeviceID = recordedDevice
	}
	if f.opt.Judge && f.Format.Device == "" {
		f.Format.DeviceID = "file"
	}
	var e evidence
	f.tags = &devicetag.Survey{}
	untimed, err := f.scanPoints(&e)
	tag, varies := f.tags.Best()
	f.tags = nil
	switch {
	case errors.Is(err, errUntagged) && tag != "":
		return fmt.Errorf("%w; the likeliest is --device %s", err, argument(tag))
	case err != nil:
		return err
	case varies && f.opt.DeviceID != "":
		d.note("all points are stored under one device: if the tag %s names the device, use --device %s", tag, argument(tag))
	}
	if f.topicTags && f.Format.Device+f.Format.DeviceID == "" {
		d.note("the points have a topic tag, so host may be a collector: to store them under the names of live readings, use --mapped")
	}
	if untimed > 0 {
		d.note("%d points have no timestamp and get the time of receipt", untimed)
	}
	f.cover(&e)
	if e.numbers = e.read; e.read > 0 && e.latest.time < telemetry.UptimeMax && isAuto(f.opt.TimeUnit) {
		return d.unclear("the latest time is %s: set the precision with --time-unit", d.cite(e.latest))
	}
	if problem := d.implausible(&e, ""); problem != "" {
		return d.unclear("%s", problem)
	}
	return nil
}

func (f *File) scanPoints(e *evidence) (untimed int64, err error) {
	rs, done, err := f.records(true, nil)
	if err != nil {
		return 0, err
	}
	defer done()
	r, err := newReader(&f.Format, rs)
	if err != nil {
		return 0, err
	}
	var row Row
	var cell []byte
	for r.next(&row) == nil { // the import reports a read error when it gets there
		if row.Line <= sampleRows && hasTopicTag(r.rec.point) {
			f.topicTags = true
		}
		switch {
		case errors.Is(row.Err, errUntagged) && f.Format.Device == "":
			if err == nil { // the remaining points show which tag fits
				err = fmt.Errorf("line %d: %w", row.Line, row.Err)
			}
		case row.Blank || row.Err != nil:
		case row.Timed:
			cell = strconv.AppendInt(cell[:0], row.Time/second, 10)
			e.add(row.Time, row.Line, cell)
		default:
			untimed++
		}
	}
	return untimed, err
}
