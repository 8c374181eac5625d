package datafile

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/sluice-iot/sluice/internal/lib/bom"
)

// detect fills in the format.
func (f *File) detect() error {
	c, err := f.src.open(f.Format.Member, true)
	if err != nil {
		return err
	}
	defer c.Close()
	d := &decider{file: f, opt: &f.opt, f: &f.Format, p: &profile{missing: newMissing(f.opt.NoValue)}, several: -1}
	switch {
	case c.book != nil:
		err = f.detectWorkbook(d)
	case c.parquet != nil || f.Format.Kind == KindParquet:
		f.Format.Kind, f.Format.Decimal = KindParquet, "."
		err = f.surveyed(d)
	default:
		err = f.detectText(d, c)
	}
	if errors.Is(err, errMessages) || err == nil && f.Format.Kind == KindLineProtocol {
		f.Notes = d.notes
		return nil
	}
	if err != nil {
		return err
	}
	if err := d.decide(); err != nil {
		return err
	}
	for i := range f.Format.Columns {
		if c := &d.p.columns[i]; f.src.once() && f.Format.Columns[i].Why == "text" && c.numbers+c.bools == 0 {
			f.texts = append(f.texts, i)
		}
	}
	f.Notes, f.LeftOut = d.notes, append(f.LeftOut, slices.DeleteFunc(d.left, d.isReplacedDevice)...)
	for _, c := range d.times {
		f.cover(&c.best().evidence)
		f.dayFirst = c.best().readsDayFirst()
		f.zoneless = f.zoneless || f.Format.TimeZone == "" && !c.name.utc && c.best().zoned < c.best().read
	}
	return nil
}

// cover extends the time span of the file.
func (f *File) cover(e *evidence) {
	if e.read == 0 {
		return
	}
	if !f.timed {
		f.timed, f.from = true, e.earliest.time
	}
	f.from, f.to = min(f.from, e.earliest.time), max(f.to, e.latest.time)
}

// partial reports whether detection sees only the beginning of the input.
func (f *File) partial() bool { return f.src.once() && f.src.ahead.full }

// head reads the beginning of a text.
func head(r io.Reader) (b []byte, whole bool, err error) {
	b = make([]byte, headBytes)
	n, err := io.ReadFull(r, b)
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return b[:n], true, nil
	}
	return b[:n], false, err
}

func (f *File) detectText(d *decider, c *content) error {
	text, err := decoded(c, f.Format.Encoding)
	if err != nil {
		return err
	}
	b, whole, err := head(text)
	if err != nil && !f.cutsCharacter(err) {
		return fmt.Errorf("read: %w", err)
	}
	whole = whole && !f.partial()
	first, _, _ := bytes.Cut(b, []byte{'\n'}) // further down, a logger that lost its power leaves zeroes
	switch {
	case len(b) == 0:
		return errEmpty
	case len(bytes.TrimSpace(b)) == 0 && whole:
		return fmt.Errorf("%w except for whitespace", errEmpty)
	}
	if err := refuseZeros(first); err != nil {
		return err
	}
	if k := f.Format.Kind; k == "" || k == KindAuto {
		f.Format.Kind = kindOfText(f.src.path, b)
	}
	if f.Format.Kind == KindLineProtocol {
		return f.detectPoints(d)
	}
	if f.Format.Kind != KindCSV {
		return f.detectJSON(d, b, whole)
	}
	return f.detectTable(d, b)
}

// cutsCharacter reports whether a read error may come from the end of a sample. Otherwise the import meets it again.
func (f *File) cutsCharacter(err error) bool {
	invalid, ok := errors.AsType[*bom.InvalidError](err)
	return ok && f.partial() && invalid.Line > keptRows
}

// kindOfText decides by the name, then by the first letter.
func kindOfText(path string, b []byte) string {
	name := strings.ToLower(path)
	for _, end := range []string{".gz", ".zst", ".zip", ".bz2", ".xz"} {
		name = strings.TrimSuffix(name, end)
	}
	if strings.HasSuffix(name, ".ndjson") || strings.HasSuffix(name, ".jsonl") {
		return KindNDJSON
	}
	if beginsAsJSON(name, b) {
		return KindJSON
	}
	if strings.HasSuffix(name, ".lp") || isLineProtocol(b) {
		return KindLineProtocol
	}
	return KindCSV
}

// beginsAsJSON tells JSON from a table that begins with a title such as [Logger], or with a name in brackets.
func beginsAsJSON(name string, b []byte) bool {
	b = bytes.TrimSpace(b)
	if len(b) == 0 || b[0] != '{' && b[0] != '[' {
		return false
	}
	rest := bytes.TrimSpace(b[1:])
	if len(rest) == 0 || strings.HasSuffix(name, ".json") || bytes.ContainsAny(rest[:1], `{}[]"'`) {
		return true
	}
	return json.Valid(b) || bytes.Contains(b, []byte(`":`))
}

// mapped reports that something is said of the meaning of columns, so that messages are not sent as they are.
func (o *Options) mapped() bool {
	return o.Flatten || o.Device != "" || o.Time != "" || o.TimeLayout != "" || o.TimeStep > 0 || o.TimeZone != "" || o.Records != "" || len(o.Sensors) > 0 || len(o.Map) > 0 ||
		len(o.NoValue) > 0 || len(o.Quality) > 0 || !o.TimeFrom.IsZero() || !o.TimeTo.IsZero()
}

// concerns reports that what is said is about the fields of a message.
func (o *Options) concerns(message []byte) bool {
	rest := *o
	rest.Device, rest.Time = "", ""
	if rest.mapped() || o.Time == NoTime {
		return true
	}
	k := newKeys(nil, true)
	k.flatten(nil, bytes.TrimSpace(message), "")
	return slices.ContainsFunc(k.names, func(n string) bool {
		return n == o.Device || n == o.Time || strings.Contains(o.Device+o.Time, braced(n))
	})
}

func (f *File) detectJSON(d *decider, b []byte, whole bool) error {
	said := f.Format.Kind
	if said == KindMessages || said == KindJSON && isLines(b, whole) && (bytes.Count(bytes.TrimSpace(b), []byte{'\n'}) > 0 || !whole) {
		f.Format.Kind = KindNDJSON
	}
	if said != KindMessages && isArrayDocument(b, whole) {
		f.Format.Kind = KindJSON
	}
	if f.Format.Records == "" && f.Format.Kind == KindJSON {
		var err error
		if f.Format.Records, err = recordsOf(b); err != nil {
			return err
		}
	}
	// In these forms, the first row is complete only near the end of the document.
	if r := f.Format.Records; f.partial() && f.Format.Kind == KindJSON && (strings.HasSuffix(r, "{}") || bytes.HasPrefix(b, []byte(`{"columns"`))) {
		if err := f.src.settle(true); err != nil {
			return err
		}
	}
	first := firstValue(b, f.Format.Kind, f.Format.Records)
	if f.Format.Kind == KindNDJSON && f.Format.Records == "" && first != nil && !isMessages(first) {
		var err error
		if f.Format.Records, err = recordsOfLines(first, b); err != nil {
			return err
		}
	}
	if f.opt.Records == "" && f.Format.Records != "" {
		f.detectNesting(b)
	}
	// Lines of which none is a payload yet may be payloads all the same: it is what ndjson has always meant.
	mapped := f.opt.mapped()
	if mapped && isMessages(first) && !f.opt.concerns(first) {
		mapped = false
		d.note("--device and --time are ignored: they match no field, and these messages carry their own device and time")
	}
	if !mapped && (isMessages(first) || first == nil && f.Format.Kind == KindNDJSON || said == KindMessages) {
		if f.Format.Kind == KindNDJSON {
			f.Format.Records = ""
		}
		f.Format.Kind = KindMessages
		return errMessages
	}
	if f.Format.Kind == KindNDJSON && f.Format.Records != "" {
		first = firstValue(first, KindJSON, f.Format.Records)
	}
	if s := steppedOf(first); s.Start != "" {
		if _, err := s.split(first); err != nil {
			return err
		}
		f.Format.Nesting.Stepped = s
		d.note("lists are read as consecutive values that begin at %s and are %s apart", shown(s.Start), shown(s.Step))
	}
	return f.surveyed(d)
}

// errMessages ends detection: payloads say all there is to say.
var errMessages = errors.New("messages")

func (f *File) detectTable(d *decider, b []byte) error {
	fm := &f.Format
	eol := byte('\n')
	if text := bytes.TrimRight(b, "\r"); bytes.IndexByte(text, '\n') < 0 && bytes.IndexByte(text, '\r') >= 0 {
		eol, fm.LineEnd = '\r', "cr"
	}
	fm.Influx = fm.Influx || influxHead(b)
	fm.Bordered = bordered(b)
	delimiter, said, err := delimiterOf(fm.Delimiter)
	if err != nil {
		return err
	}
	if !said {
		delimiter = sniffDelimiter(b, eol, fm.Bordered)
	}
	fm.Delimiter = delimiterName(delimiter)
	if fm.Influx {
		fm.Header, fm.Data = 1, 1
		return f.surveyed(d)
	}
	t := openTable(bytes.NewReader(b), eol, delimiter, fm.Bordered)
	if _, ok := sepLine(b); ok {
		t.data = 2
	}
	return f.heading(d, sample(t, sampleRows))
}

// bordered reports a table as terminals draw it, with | at both ends.
func bordered(b []byte) bool {
	n, seen := 0, 0
	for l := range bytes.Lines(b[:min(len(b), 4096)]) {
		if l = bytes.TrimSpace(l); len(l) < 3 || l[0] == '+' {
			continue
		}
		if seen++; l[0] == '|' && l[len(l)-1] == '|' {
			n++
		}
	}
	return n > 1 && n >= seen-1
}

// comments drops the first lines that begin with #, except for those with the names and units of the columns.
func comments(rows []sampled) []sampled {
	n := slices.IndexFunc(rows, func(r sampled) bool { return !strings.HasPrefix(r.cells[0], "#") })
	if n <= 0 {
		return rows
	}
	for data := rows[n].cells; n > 0 && len(rows[n-1].cells) == len(data) && !wordy(data); {
		n--
		if rows[n].cells[0] = strings.TrimSpace(strings.TrimLeft(rows[n].cells[0], "# ")); !unitsLine(rows[n].cells) {
			break
		}
	}
	return rows[n:]
}

// heading settles where the names are, and reads on.
func (f *File) heading(d *decider, rows []sampled) error {
	fm := &f.Format
	if len(rows) == 0 {
		return errors.New("no rows found")
	}
	all := rows
	if fm.Kind == KindCSV {
		rows = comments(rows)
	}
	h := heading{data: rows[0].line}
	if !f.opt.NoHeader {
		h = sniffHeading(rows)
	}
	fm.Header, fm.Data = h.header, max(1, h.data)
	d.labels = zoneLabels(all, cmp.Or(h.header, h.data))
	if h.header == 0 {
		width := usualWidth(rows)
		if len(f.opt.Names) > 0 && len(f.opt.Names) != width {
			return fmt.Errorf("line %d has %d fields, but --columns lists %d: give every field a name", fm.Data, width, len(f.opt.Names))
		}
		if h.names = slices.Clone(f.opt.Names); len(h.names) == 0 {
			for i := range width {
				h.names = append(h.names, fmt.Sprintf("c%d", i+1))
			}
		}
	}
	for i, n := range h.names {
		h.names[i] = strings.TrimSpace(n)
		if i < len(h.units) && h.units[i] != "" {
			d.labels = appendZoneIn(d.labels, h.units[i])
			d.note("column %s: the units row says %s", shown(h.names[i]), shown(h.units[i]))
		}
	}
	d.names, d.unitCells = h.names, h.units
	if from, to := clocksOf(h.names); to > 0 && !f.opt.NoHeader {
		fm.Clocks = slices.Clone(h.names[from:to])
		d.names = slices.Concat(h.names[:from], []string{clockName, clockValue}, h.names[to:])
		d.note("the columns %s to %s are times of day: set their sensor name with --map %s=NAME", h.names[from], h.names[to-1], clockValue)
	}
	if h.header > 1 {
		d.note("the header is on line %d", h.header)
	}
	return f.surveyed(d)
}

// surveyed reads all rows for the decider.
func (f *File) surveyed(d *decider) error {
	rs, done, err := f.records(true, d.names)
	if err != nil {
		return err
	}
	defer done()
	if f.Format.Kind == KindCSV && !f.Format.Influx {
		d.p.width = len(d.names)
	}
	d.p.widen(len(d.names))
	err = d.p.survey(rs)
	_, invalid := errors.AsType[*bom.InvalidError](err)
	if err != nil && (invalid && !f.cutsCharacter(err) || d.p.n == 0 || !f.src.once() && f.Format.Kind == KindJSON || f.Format.Kind == KindParquet) {
		return err
	}
	if !f.partial() {
		f.lastLine = d.p.lastLine
	}
	d.learn(rs)
	d.p.widen(len(d.names))
	return nil
}

// learn takes what the records have shown beside their cells.
func (d *decider) learn(rs records) {
	var k *keys
	switch rs := rs.(type) {
	case *jsonLines:
		k = rs.keys
	case *document:
		k = rs.keys
	case *parquetRows:
		k = rs.keys
	case *table:
		if rs.influx != nil {
			d.names = rs.influx.columns
		}
		if rs.runtimeRows > 0 {
			d.note("%d status lines of the WinCC runtime, such as $RT_OFF$, are skipped", rs.runtimeRows)
		}
	}
	if k == nil {
		return
	}
	if len(k.unused) > 0 {
		d.note("values that follow the list of records are skipped: %s", listed(k.unused))
		d.left = append(d.left, k.unused...)
	}
	if d.names, d.labels = k.names, k.labels; len(k.omitted) > 0 {
		d.note("arrays of more than %d values are skipped: %s", listMax, listed(k.omitted))
		d.left = append(d.left, k.omitted...)
	}
}

func (f *File) detectWorkbook(d *decider) error {
	c, err := f.src.open(f.Format.Member, false)
	if err != nil {
		return err
	}
	defer c.Close()
	f.Format.Kind = KindWorkbook
	if f.book, err = openWorkbook(f.src.name, c.book); err != nil {
		return err
	}
	var others []string
	if f.Format.Sheets, others, err = sheetsOf(f.book, f.Format.Sheets); err != nil {
		return err
	}
	for _, s := range others {
		f.LeftOut = append(f.LeftOut, "sheet "+s)
	}
	w, err := newWorkbook(f.book, f.Format.Sheets[:1])
	if err != nil {
		return err
	}
	rows := pad(sample(w, sampleRows))
	if w.rows != nil {
		_ = w.rows.Close() // read only
	}
	return f.heading(d, rows)
}
