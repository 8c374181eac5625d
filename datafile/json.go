package datafile

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
)

const (
	// listMax is how many values of a list in a record become columns, as the phases of a meter do; of a
	// longer list none does.
	listMax = 32
	// keysMax bounds the columns of a document whose objects all have other keys.
	keysMax = 8192
	// valueBytesMax bounds a record, which has to be in memory: a document may have a list for each column, so
	// that all of it is one.
	valueBytesMax = 64 << 20
)

// keys gives the values of objects their columns, by the names of their keys.
type keys struct {
	names []string
	at    map[string]int
	grow  bool // a new key becomes a column
	over  int  // keys that are no columns
}

func newKeys(names []string, grow bool) *keys {
	k := &keys{at: map[string]int{}, grow: grow}
	for _, n := range names {
		k.place(n)
	}
	return k
}

func (k *keys) place(name string) int {
	if i, ok := k.at[name]; ok {
		return i
	}
	if len(k.names) >= keysMax {
		return -1
	}
	k.at[strings.Clone(name)] = len(k.names)
	k.names = append(k.names, strings.Clone(name))
	return len(k.names) - 1
}

// set puts a value where its column is.
func (k *keys) set(cells [][]byte, name string, value []byte) [][]byte {
	name = strings.TrimPrefix(name, "sensors.") // of a payload that is read as rows
	i, ok := k.at[name]
	if !ok {
		if i = -1; k.grow {
			i = k.place(name)
		}
	}
	if i < 0 {
		k.over++
		return cells
	}
	for len(cells) <= i {
		cells = append(cells, nil)
	}
	cells[i] = value
	return cells
}

// flatten appends the values of an object, which is known to be valid, with the names of nested ones
// joined by points.
func (k *keys) flatten(cells [][]byte, raw []byte, prefix string) [][]byte {
	each(raw, func(key, value []byte) {
		name := prefix
		if key[0] == '"' {
			name += unquote(key)
		} else {
			name += string(key)
		}
		switch value[0] {
		case '{':
			cells = k.flatten(cells, value, name+".")
		case '[':
			n := 0
			each(value, func(_, _ []byte) { n++ })
			if n <= listMax {
				cells = k.flatten(cells, value, name+".")
			}
		case '"':
			cells = k.set(cells, name, []byte(unquote(value)))
		case 'n':
			cells = k.set(cells, name, nil)
		default:
			cells = k.set(cells, name, value)
		}
	})
	return cells
}

// each calls do for the members of an object, or of a list, whose keys are numbers from 0.
func each(raw []byte, do func(key, value []byte)) {
	i, n := 1, 0
	for {
		for i < len(raw) && (raw[i] <= ' ' || raw[i] == ',') {
			i++
		}
		if i >= len(raw) || raw[i] == '}' || raw[i] == ']' {
			return
		}
		key := []byte(nil)
		if raw[0] == '{' {
			end := valueEnd(raw, i)
			key = raw[i:end]
			for i = end; raw[i] <= ' ' || raw[i] == ':'; i++ {
			}
		} else {
			key = strconv.AppendInt(nil, int64(n), 10)
		}
		end := valueEnd(raw, i)
		do(key, raw[i:end])
		i = end
		n++
	}
}

// valueEnd is the place behind the value that begins at i.
func valueEnd(raw []byte, i int) int {
	depth := 0
	for ; i < len(raw); i++ {
		switch raw[i] {
		case '"':
			for i++; raw[i] != '"'; i++ {
				if raw[i] == '\\' {
					i++
				}
			}
		case '{', '[':
			depth++
		case '}', ']':
			if depth == 0 {
				return i
			}
			depth--
		case ',', ':', ' ', '\t', '\n', '\r':
			if depth == 0 {
				return i
			}
			continue
		default:
			continue
		}
		if depth == 0 {
			return i + 1
		}
	}
	return i
}

func unquote(quoted []byte) string {
	if inner := quoted[1 : len(quoted)-1]; bytes.IndexByte(inner, '\\') < 0 {
		return string(inner)
	}
	var s string
	_ = json.Unmarshal(quoted, &s) // it is valid
	return s
}

// jsonLines reads one value a line. A line that is none costs itself.
type jsonLines struct {
	l       *lines
	keys    *keys
	records string // where the records of a line are, "" for the line itself
	raw     bool   // messages: nobody wants their cells
	inner   *document
	line    record // that inner reads
}

// next implements records.
func (j *jsonLines) next(r *record) error {
	if j.inner != nil {
		err := j.inner.next(r)
		r.line, r.last, r.offset, r.next = j.line.line, j.line.last, j.line.offset, j.line.next
		if r.more = err == nil; !r.more {
			j.inner, r.blank = nil, true // the line has ended
		}
		return nil
	}
	*r = record{cells: r.cells[:0], line: j.l.number + 1, offset: j.l.offset}
	text, long, err := j.l.next()
	r.last, r.next = j.l.number, j.l.offset
	if err != nil {
		return err
	}
	if r.line == 1 {
		text = bytes.TrimPrefix(text, bom)
	}
	trimmed := bytes.TrimSpace(text)
	r.raw = text
	if !j.raw {
		trimmed = withoutNaN(trimmed)
	}
	switch {
	case long:
		r.err = errLong
	case len(trimmed) == 0:
		r.blank = true
	case j.raw:
	case !json.Valid(trimmed):
		r.err = notJSON(trimmed)
	case trimmed[0] == '[' || j.records != "":
		records := j.records
		if records == "" {
			records = "[]"
		}
		j.line = record{line: r.line, last: r.last, offset: r.offset, next: r.next}
		j.inner = newDocument(bytes.NewReader(bytes.Clone(trimmed)), j.keys, records)
		return j.next(r)
	case trimmed[0] != '{':
		r.err = errors.New("not a JSON object")
	default:
		r.cells = j.keys.flatten(r.cells, trimmed, "")
	}
	return nil
}

func notJSON(text []byte) error {
	var v any
	err := json.Unmarshal(text, &v)
	return fmt.Errorf("invalid JSON: %w", err)
}

func (j *jsonLines) ready() bool { return j.inner != nil || j.l.ready() }

// document reads the elements of one list, or of several of the same form, in a JSON document of any
// size. Values that stand above them count for each.
type document struct {
	dec     *json.Decoder
	keys    *keys
	pattern []string
	raw     bool
	stack   []frame
	at      lineCounter
	n       int64 // records
	columns []string
	columnar
}

// frame is a container that is open.
type frame struct {
	path      []string
	array     bool
	key       string
	wantValue bool // of an object: its key has been read
	above     []inherited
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
	if d.columnar.next(r, d.keys) {
		d.number(r)
		return nil
	}
	from := d.dec.InputOffset()
	for {
		path := d.path()
		if len(d.pattern) > 0 && d.pattern[len(d.pattern)-1] == "{}" && matches(d.pattern[:len(d.pattern)-1], path) && d.awaits() {
			raw, err := d.value()
			if err != nil {
				return err
			}
			d.columnar.load(raw)
			if d.columnar.next(r, d.keys) {
				d.number(r)
				return nil
			}
			continue
		}
		if matches(d.pattern, path) && d.awaits() {
			raw, err := d.value()
			if err != nil {
				return err
			}
			d.number(r)
			r.offset, r.next, r.raw = from, d.dec.InputOffset(), raw
			d.at.line(r.next)
			d.fill(r, raw)
			return nil
		}
		if err := d.step(); err != nil {
			return err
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
	path := d.path()
	tok, err := d.dec.Token()
	if err != nil {
		return d.broken(err)
	}
	n := len(d.stack)
	if delim, ok := tok.(json.Delim); ok && (delim == '}' || delim == ']') {
		closed := &d.stack[n-1]
		d.stack = d.stack[:n-1]
		if n > 1 && !closed.array && !d.stack[n-2].array && len(d.stack[n-2].above) < keysMax { // labels that stand beside the records
			for _, v := range closed.above[:min(len(closed.above), listMax)] {
				d.stack[n-2].above = append(d.stack[n-2].above, inherited{d.stack[n-2].key + "." + v.name, v.value})
			}
		}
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
		f := frame{path: path, array: v == '['}
		if f.array && n > 0 && slices.Contains([]string{"columns", "fields", "cols", "headers", "header"}, d.stack[n-1].key) {
			return d.header()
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

func (d *document) inherit(value []byte) {
	if n := len(d.stack); n > 0 && !d.stack[n-1].array {
		d.stack[n-1].above = append(d.stack[n-1].above, inherited{d.stack[n-1].key, value})
	}
}

// fill gives a record its own values and those from above.
func (d *document) fill(r *record, raw []byte) {
	if d.raw {
		return
	}
	for i := range d.stack {
		for _, v := range d.stack[i].above {
			r.cells = d.keys.set(r.cells, v.name, v.value)
		}
	}
	if i := slices.Index(d.pattern, "*"); i >= 0 {
		r.cells = d.keys.set(r.cells, seriesName, []byte(d.path()[i]))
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

// columnar is an object with a list for each column.
type columnar struct {
	names []string
	lists [][]json.RawMessage
	row   int
}

func (c *columnar) load(raw []byte) {
	*c = columnar{}
	if len(raw) == 0 || raw[0] != '{' {
		return
	}
	each(raw, func(key, value []byte) {
		if value[0] != '[' {
			return
		}
		var list []json.RawMessage
		_ = json.Unmarshal(value, &list) // it is valid
		c.names, c.lists = append(c.names, unquote(key)), append(c.lists, list)
	})
}

func (c *columnar) next(r *record, k *keys) bool {
	some := false
	for i, l := range c.lists {
		if c.row < len(l) && len(l[c.row]) > 0 {
			some = true
			r.cells = k.set(r.cells, c.names[i], scalar(l[c.row]))
		}
	}
	c.row++
	return some
}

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
	c.breaks = append(c.breaks[:0], c.breaks[n:]...)
	return c.before + 1
}
