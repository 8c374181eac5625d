package datafile

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
)

// document reads the elements of one list, or of several of the same form, in a JSON document of any
// size. Values that stand above them count for each.
type document struct {
	dec      *json.Decoder
	keys     *keys
	pattern  []string
	raw      bool
	stack    []frame
	at       lineCounter
	n        int64 // records
	columns  []string
	columnar columnar
	index    columnar // the row labels of the "split" form of pandas

	nesting   Nesting
	stepped   *steppedRecord // the record whose positions are being read
	oneOfMany bool           // the document is a line of NDJSON
	ended     *frame         // the list element or top-level value that the last step completed
	onClose   func(*frame)   // observes each such value; may be nil
}

// frame is a container that is open.
type frame struct {
	path      []string
	array     bool
	key       string
	wantValue bool // of an object: its key has been read
	above     []inherited

	records   int64 // document.n when it was opened
	used      int   // values of above that a record has received
	timed     bool  // an array outside the records that begins with a time
	filled    bool  // an array that has had a scalar
	emptyList bool  // it contains the list of records, without elements
}

type inherited struct {
	name  string
	value []byte
}

// seriesName is the column for the key of the list in which a record stands, where lists differ by it.
const seriesName = "series"

func newDocument(r io.Reader, k *keys, records string) *document {
	d := &document{keys: k, pattern: pathOf(records)}
	d.at.r = r
	d.dec = json.NewDecoder(&d.at)
	d.dec.UseNumber()
	return d
}

// pathOf takes data.readings[] apart; a list is a part of its own.
func pathOf(records string) []string {
	var out []string
	for _, p := range strings.Split(records, ".") {
		name := strings.TrimRight(p, "[]{}")
		if name != "" {
			out = append(out, name)
		}
		for range strings.Count(p, "[]") {
			out = append(out, "[]")
		}
		if strings.HasSuffix(p, "{}") {
			out = append(out, "{}")
		}
	}
	return out
}

func pathText(path []string) string {
	var b strings.Builder
	for _, p := range path {
		if p != "[]" && p != "{}" && b.Len() > 0 {
			b.WriteByte('.')
		}
		b.WriteString(p)
	}
	return b.String()
}

func matches(pattern, path []string) bool {
	return slices.EqualFunc(pattern, path, func(p, q string) bool { return p == q || p == "*" && q != "[]" })
}

// next implements records.
func (d *document) next(r *record) error {
	*r = record{cells: r.cells[:0]}
	from := d.dec.InputOffset()
	for {
		if ok, err := d.columnar.next(r, d.keys); ok || err != nil {
			d.number(r)
			return err
		}
		if raw := d.stepped.next(); raw != nil {
			d.number(r)
			r.raw = raw
			d.fill(r, raw)
			return nil
		}
		path := d.path()
		if len(d.pattern) > 0 && d.pattern[len(d.pattern)-1] == "{}" && matches(d.pattern[:len(d.pattern)-1], path) && d.awaits() {
			if err := d.loadColumns(); errors.Is(err, io.EOF) {
				return d.broken(io.ErrUnexpectedEOF)
			} else if err != nil {
				return d.broken(err)
			}
			continue
		}
		if matches(d.pattern, path) && d.awaits() {
			raw, err := d.value()
			if err != nil {
				return err
			}
			if d.stepped, r.err = d.nesting.Stepped.split(raw); d.stepped != nil {
				d.at.line(d.dec.InputOffset())
				continue
			}
			d.number(r)
			r.offset, r.next, r.raw = from, d.dec.InputOffset(), raw
			d.at.line(r.next)
			_, err = d.index.next(r, d.keys)
			d.fill(r, raw)
			return err
		}
		if err := d.step(); err != nil {
			return err
		}
		if d.ended == nil {
			continue
		}
		if d.onClose != nil {
			d.onClose(d.ended)
		}
		if d.account(r, d.ended) {
			d.number(r)
			return nil
		}
	}
}

// number counts the records: many can be in one line.
func (d *document) number(r *record) {
	d.n++
	r.line, r.last, r.offset, r.next = d.n, d.n, d.n-1, d.n
}

// path is where the next value stands.
func (d *document) path() []string {
	if len(d.stack) == 0 {
		return nil
	}
	f := &d.stack[len(d.stack)-1]
	if f.array {
		return append(f.path[:len(f.path):len(f.path)], "[]")
	}
	return append(f.path[:len(f.path):len(f.path)], f.key)
}

// awaits reports that a value comes next.
func (d *document) awaits() bool {
	if len(d.stack) == 0 {
		return d.dec.More()
	}
	f := &d.stack[len(d.stack)-1]
	return f.array && d.dec.More() || f.wantValue
}

func (d *document) value() (raw json.RawMessage, err error) {
	d.at.until = d.dec.InputOffset() + valueBytesMax
	if err := d.dec.Decode(&raw); err != nil {
		return nil, d.broken(err)
	}
	if n := len(d.stack); n > 0 {
		d.stack[n-1].wantValue = false
	}
	return raw, nil
}

func (d *document) broken(err error) error {
	if errors.Is(err, io.EOF) && len(d.stack) == 0 {
		return io.EOF
	}
	return fmt.Errorf("line %d: %w", d.at.line(d.dec.InputOffset()), err)
}

// step reads one token that belongs to no record.
func (d *document) step() error {
	d.ended = nil
	path := d.path()
	tok, err := d.dec.Token()
	if err != nil {
		return d.broken(err)
	}
	n := len(d.stack)
	if delim, ok := tok.(json.Delim); ok && (delim == '}' || delim == ']') {
		d.pop()
		return nil
	}
	if n > 0 && !d.stack[n-1].array && !d.stack[n-1].wantValue {
		d.stack[n-1].key, d.stack[n-1].wantValue = tok.(string), true
		return nil
	}
	if n > 0 {
		d.stack[n-1].wantValue = false
	}
	switch v := tok.(type) {
	case json.Delim:
		f := frame{path: path, array: v == '[', records: d.n}
		if f.array && n > 0 && slices.Contains([]string{"columns", "fields", "cols", "headers", "header"}, d.stack[n-1].key) {
			return d.header()
		}
		if f.array && n == 1 && d.stack[0].key == indexName && len(d.columns) > 0 {
			if err := d.loadColumn(&d.index, indexName, false); err != nil {
				return d.broken(err)
			}
			return nil
		}
		d.stack = append(d.stack, f)
	case string:
		d.inherit([]byte(v))
	case json.Number:
		d.inherit([]byte(v))
	case bool:
		d.inherit(strconv.AppendBool(nil, v))
	}
	return nil
}

// pop closes the innermost container.
func (d *document) pop() {
	n := len(d.stack)
	closed := d.stack[n-1]
	d.stack = d.stack[:n-1]
	if closed.array && closed.records == d.n && d.leadsToRecords(closed.path) {
		closed.emptyList = !closed.filled
	}
	if n == 1 || d.stack[n-2].array {
		d.ended = &closed
		return
	}
	parent := &d.stack[n-2]
	parent.emptyList = parent.emptyList || closed.emptyList
	if closed.array || len(parent.above) >= keysMax {
		return
	}
	// The values of a nested object stand beside the records.
	prefix := parent.key + "."
	if d.nesting.OuterTime == "" && !slices.Contains(d.pattern, "*") && matches(d.pattern, append(slices.Clip(closed.path), "[]")) {
		prefix = "" // a single record in place of the list
	}
	values := closed.above
	if d.nesting.OuterTime == "" && len(values) > listMax {
		values = values[:listMax]
	}
	for _, v := range values {
		parent.above = append(parent.above, inherited{prefix + v.name, v.value})
	}
	if closed.records < d.n {
		parent.used = min(parent.used+closed.used, len(parent.above))
	}
}

// header reads the names of columns whose values follow as lists.
func (d *document) header() error {
	d.columns = d.columns[:0]
	for d.dec.More() {
		var raw json.RawMessage
		if err := d.dec.Decode(&raw); err != nil {
			return d.broken(err)
		}
		var name string
		var named struct{ Name, Text string }
		if json.Unmarshal(raw, &name) != nil && json.Unmarshal(raw, &named) == nil {
			name = named.Name + named.Text
		}
		d.columns = append(d.columns, name)
	}
	_, err := d.dec.Token()
	return err
}

// noteLabel remembers a value outside the records if it names a time zone.
func (d *document) noteLabel(name, value string) {
	if k, l := d.keys, (label{name, value}); value != "" && zoneRank(name) >= 0 && len(k.labels) < wordsMax && !slices.Contains(k.labels, l) {
		k.labels = append(k.labels, l)
	}
}

func (d *document) inherit(value []byte) {
	if len(d.stack) == 0 {
		d.ended = &frame{records: d.n}
		return
	}
	f := &d.stack[len(d.stack)-1]
	if !f.array {
		d.noteLabel(f.key, string(value))
		f.above = append(f.above, inherited{f.key, value})
		return
	}
	if !f.filled {
		f.filled = true
		f.timed = isTimeLabel(string(value))
	}
	if path := d.path(); d.leadsToRecords(path) { // a scalar in place of an envelope
		d.ended = &frame{path: path, records: d.n}
	}
}

// fill gives a record its own values and those from above.
func (d *document) fill(r *record, raw []byte) {
	if d.raw || r.err != nil {
		return
	}
	for i := range d.stack {
		d.setInherited(r, &d.stack[i], !d.isOwnRow(&d.stack[i]))
	}
	if i := slices.Index(d.pattern, "*"); i >= 0 {
		name, key := seriesName, d.path()[i]
		if _, known := d.keys.at[seriesName]; !known && i == len(d.pattern)-1 && isRowLabel(key) {
			name = indexName
		}
		r.cells = d.keys.set(r.cells, name, []byte(key))
		if name == indexName && raw[0] != '{' && raw[0] != '[' { // a series of pandas
			r.cells = d.keys.set(r.cells, "value", scalar(raw))
			return
		}
	}
	switch raw[0] {
	case '{':
		r.cells = d.keys.flatten(r.cells, raw, "")
	case '[':
		i := 0
		each(raw, func(_, value []byte) {
			name := "c" + strconv.Itoa(i+1)
			if i < len(d.columns) {
				name = d.columns[i]
			}
			i++
			if value[0] == '{' || value[0] == '[' {
				r.cells = d.keys.flatten(r.cells, value, name+".")
				return
			}
			r.cells = d.keys.set(r.cells, name, scalar(value))
		})
	default:
		r.err = errors.New("not an object or an array")
	}
}

func scalar(value []byte) []byte {
	switch value[0] {
	case '"':
		return []byte(unquote(value))
	case 'n':
		return nil
	}
	return value
}

func (d *document) ready() bool { return false }

// lineCounter says in which line a place of the input is, in ascending order.
type lineCounter struct {
	r      io.Reader
	read   int64
	until  int64   // reading on would hold too much at once
	breaks []int64 // places of line ends behind the last one asked for
	before int64   // line ends up to it
}

func (c *lineCounter) Read(p []byte) (int, error) {
	if c.until > 0 && c.read > c.until {
		return 0, fmt.Errorf("a record is larger than %d bytes: export one record per timestamp", valueBytesMax)
	}
	n, err := c.r.Read(p)
	for i, b := range p[:n] {
		if b == '\n' {
			c.breaks = append(c.breaks, c.read+int64(i))
		}
	}
	c.read += int64(n)
	return n, err
}

func (c *lineCounter) line(offset int64) int64 {
	n := 0
	for n < len(c.breaks) && c.breaks[n] < offset {
		n++
	}
	c.before += int64(n)
	c.breaks = c.breaks[n:]
	return c.before + 1
}
