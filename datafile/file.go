package datafile

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/xuri/excelize/v2"
	"golang.org/x/text/transform"
)

// File is an input whose form is known.
type File struct {
	Format  Format
	Notes   []string // what a person should know of it
	LeftOut []string // columns and sheets that may say something and are not read

	src      *source
	opt      Options
	zoneless bool  // times name no zone, and none was said
	rows     int64 // seen while the form was found out; 0 if it was said
	from, to int64 // first and last time, microseconds
	texts    []int // columns without a number in the beginning of an input that is read once
	book     *excelize.File
}

// Open finds out how an input is to be read. A file is read to its end for that, standard input as far as
// headBytes.
func Open(opt Options) (*File, error) {
	if err := opt.Validate(); err != nil {
		return nil, err
	}
	src, err := newSource(&opt)
	if err != nil {
		return nil, err
	}
	f := &File{src: src, opt: opt, Format: opt.Format}
	find := f.detect
	switch {
	case len(opt.Elder) > 0 && len(opt.Columns) == 0:
		find = f.elder
	case opt.Fixed:
		find = f.compare
	case opt.Complete:
		return f, nil
	}
	if err := find(); err != nil {
		f.Close()
		if errors.Is(err, errEmpty) {
			return nil, fmt.Errorf("%s %w", src.name, err)
		}
		return nil, fmt.Errorf("%s: %w", src.name, err)
	}
	return f, nil
}

var errEmpty = errors.New("is empty")

// Close ends reading.
func (f *File) Close() {
	if f.book != nil {
		_ = f.book.Close() // removes its temporary files
	}
	f.src.close()
}

// Name is the input's name for people.
func (f *File) Name() string { return f.src.name }

// Unit is what a row's number counts.
func (f *File) Unit() string {
	switch {
	case f.Format.Kind == KindWorkbook:
		return "row"
	case f.Format.Kind == KindJSON || f.Format.Kind == KindMessages && f.Format.Records != "":
		return "record"
	}
	return "line"
}

// Read is how much of the input has been read, as it lies on the disk, and Size how much there is; 0 when not known.
func (f *File) Read() int64 { return f.src.read.Load() }

// Size is the length of the input as it lies on the disk, 0 when not known.
func (f *File) Size() int64 { return f.src.size }

// detect fills in the format.
func (f *File) detect() error {
	c, err := f.src.open(f.Format.Member, true)
	if err != nil {
		return err
	}
	defer c.Close()
	d := &decider{opt: &f.opt, f: &f.Format, p: &profile{}, several: -1}
	if c.book != nil {
		err = f.detectWorkbook(d)
	} else {
		err = f.detectText(d, c)
	}
	if errors.Is(err, errMessages) {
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
	f.Notes, f.LeftOut, f.rows, f.zoneless = d.notes, append(f.LeftOut, d.left...), d.p.n, d.zoneless()
	return f.span(d)
}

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
	b, whole, err := head(c)
	if err != nil {
		return fmt.Errorf("read: %w", err)
	}
	whole = whole && !(f.src.once() && f.src.ahead.full)
	if f.Format.Encoding == "" {
		f.Format.Encoding = wideOf(b)
	}
	if e := wide[strings.ToLower(f.Format.Encoding)]; e != nil {
		if b, err = e.NewDecoder().Bytes(b[:len(b)&^3]); err != nil {
			return fmt.Errorf("read as %s: %w", f.Format.Encoding, err)
		}
	}
	text := bytes.TrimPrefix(b, bom)
	first, _, _ := bytes.Cut(text, []byte{'\n'}) // further down, a logger that lost its power leaves zeroes
	switch {
	case len(b) == 0:
		return errEmpty
	case len(bytes.TrimSpace(text)) == 0 && whole:
		return fmt.Errorf("%w except for whitespace", errEmpty)
	case bytes.IndexByte(first, 0) >= 0:
		return fmt.Errorf("not a text file: byte %d is zero", bytes.IndexByte(first, 0)+1)
	}
	if f.Format.Encoding == "" && !utf8.Valid(cutRune(b, whole)) {
		f.Format.Encoding = windows1252
		d.note("the text is not UTF-8 and is read as %s: override with --encoding", windows1252)
	}
	if k := f.Format.Kind; k == "" || k == KindAuto {
		f.Format.Kind = kindOfText(f.src.path, b)
	}
	if f.Format.Kind != KindCSV {
		return f.detectJSON(d, b, whole)
	}
	return f.detectTable(d, b)
}

// cutRune drops the beginning of a letter at the end of a sample.
func cutRune(b []byte, whole bool) []byte {
	for i := 0; !whole && i < utf8.UTFMax && len(b) > 0 && !utf8.Valid(b[max(0, len(b)-utf8.UTFMax):]); i++ {
		b = b[:len(b)-1]
	}
	return b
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
	if b := bytes.TrimLeft(b, "\xef\xbb\xbf \t\r\n"); len(b) > 0 && (b[0] == '{' || b[0] == '[') {
		return KindJSON
	}
	return KindCSV
}

// mapped reports that something is said of the meaning of columns, so that messages are not sent as they are.
func (o *Options) mapped() bool {
	return o.Flatten || o.Device != "" || o.Time != "" || o.TimeLayout != "" || o.TimeStep > 0 || o.TimeZone != "" || o.Records != "" || len(o.Sensors) > 0 || len(o.Map) > 0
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
	if f.Format.Records == "" && f.Format.Kind == KindJSON {
		var err error
		if f.Format.Records, err = recordsOf(b); err != nil {
			return err
		}
	}
	first := firstValue(b, f.Format.Kind, f.Format.Records)
	if f.Format.Kind == KindNDJSON && f.Format.Records == "" && first != nil && !isMessages(first) {
		var err error
		if f.Format.Records, err = recordsOf(first); err != nil {
			return err
		}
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
	fm.Influx = fm.Influx || influxHead(bytes.TrimPrefix(b, bom))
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
	return f.heading(d, comments(sample(t, sampleRows)))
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

// comments drops lines that begin with #, but for the last one if it names the columns.
func comments(rows []sampled) []sampled {
	n := 0
	for n < len(rows) && strings.HasPrefix(rows[n].cells[0], "#") {
		n++
	}
	if n == 0 || n == len(rows) {
		return rows
	}
	last := rows[n-1]
	if len(last.cells) == len(rows[n].cells) && allData(rows[n].cells) {
		last.cells[0] = strings.TrimSpace(strings.TrimLeft(last.cells[0], "# "))
		return append([]sampled{last}, rows[n:]...)
	}
	return rows[n:]
}

// heading settles where the names are, and reads on.
func (f *File) heading(d *decider, rows []sampled) error {
	fm := &f.Format
	if len(rows) == 0 {
		return errors.New("no rows found")
	}
	h := heading{data: rows[0].line}
	if !f.opt.NoHeader {
		h = sniffHeading(rows)
	}
	fm.Header, fm.Data = h.header, max(1, h.data)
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
	dec, err := decoderOf(fm.Encoding)
	if err != nil {
		return err
	}
	for i, n := range h.names {
		h.names[i] = text([]byte(strings.TrimSpace(n)), dec)
		if i < len(h.units) && h.units[i] != "" {
			d.note("column %s: the units row says %s", shown(h.names[i]), shown(text([]byte(h.units[i]), dec)))
		}
	}
	d.names = h.names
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
	err = d.p.survey(rs, func(p *profile) []int { return p.guessTimes(columnsOf(rs, d.names)) })
	if err != nil && (d.p.n == 0 || !f.src.once() && f.Format.Kind == KindJSON) {
		return err
	}
	d.names = columnsOf(rs, d.names)
	d.p.widen(len(d.names))
	if f.Format.Encoding == "" && slices.ContainsFunc(d.p.columns, func(c column) bool { return c.invalid }) {
		f.Format.Encoding = windows1252
		d.note("some text is not UTF-8 and is read as %s: override with --encoding", windows1252)
	}
	return nil
}

// columnsOf are the names as far as the records have them.
func columnsOf(rs records, names []string) []string {
	switch rs := rs.(type) {
	case *jsonLines:
		return rs.keys.names
	case *document:
		return rs.keys.names
	case *table:
		if rs.influx != nil {
			return rs.influx.columns
		}
	}
	return names
}

// times are the columns that look like the time of a row.
func (p *profile) guessTimes(names []string) []int {
	best := -1
	for _, n := range timeNames {
		if i := find(names, []string{n}); i >= 0 && i < len(p.columns) {
			best = i
			break
		}
	}
	for i := range p.columns {
		if c := &p.columns[i]; best < 0 && c.both+c.dated > 0 && c.both+c.dated >= c.filled()/2 {
			best = i
		}
	}
	if best < 0 {
		return nil
	}
	out := []int{best}
	for i := range p.columns {
		if c := &p.columns[i]; i != best && p.columns[best].both == 0 && (c.clocked > c.texts/2 && c.clocked > 0 || c.dated > 0 && p.columns[best].dated == 0 || i < len(names) && nameIs(names[i], clockNames)) {
			out = append(out, i)
		}
	}
	return out
}

// records opens the input from its first row. grow says that columns may still be found; names are those
// that are known.
func (f *File) records(grow bool, names []string) (rs records, done func(), err error) {
	fm := &f.Format
	c, err := f.src.open(fm.Member, grow)
	if err != nil {
		return nil, nil, err
	}
	done = func() { _ = c.Close() } // read only
	if c.book != nil {
		w, err := newWorkbook(f.book, fm.Sheets)
		if err != nil {
			done()
			return nil, nil, err
		}
		w.data = fm.Data
		end := done // a result, too
		return fm.clocks(w, names, true), func() { w.close(); end() }, nil
	}
	var text io.Reader = c
	if e := wide[strings.ToLower(fm.Encoding)]; e != nil {
		text = e.NewDecoder().Reader(c)
	}
	switch fm.Kind {
	case KindCSV:
		return fm.clocks(f.table(text, fm.raw(names), grow), names, false), done, nil
	case KindNDJSON, KindMessages:
		if fm.Kind == KindMessages && fm.Records != "" {
			d := newDocument(text, newKeys(names, grow), fm.Records)
			d.raw = true
			return d, done, nil
		}
		k := newKeys(names, grow)
		return &jsonLines{l: newLines(text, '\n'), keys: k, records: fm.Records, raw: fm.Kind == KindMessages}, done, nil
	case KindJSON:
		k := newKeys(names, grow)
		return newDocument(transform.NewReader(text, &nanToNull{}), k, fm.Records), done, nil
	}
	done()
	return nil, nil, fmt.Errorf("unknown format %q", fm.Kind)
}

func (f *File) table(r io.Reader, names []string, grow bool) *table {
	fm := &f.Format
	eol := byte('\n')
	if fm.LineEnd == "cr" {
		eol = '\r'
	}
	delimiter, _, _ := delimiterOf(fm.Delimiter) // it is valid
	t := openTable(r, eol, delimiter, fm.Bordered)
	if t.data, t.width = fm.Data, len(names); fm.Header > 0 && !fm.Influx {
		t.names = names
	}
	if fm.Influx {
		t.width, t.influx = 0, &influx{grow: grow, columns: slices.Clone(names)}
	}
	return t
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

// Rows reads all rows. An input that can be read only once has one walk.
type Rows struct {
	r     *reader
	done  func()
	after int64 // rows up to this line have been read by an earlier walk
}

// Rows begins at the first row.
func (f *File) Rows() (*Rows, error) {
	if f.Format.Kind == KindWorkbook && f.book == nil {
		if err := f.reopen(); err != nil {
			return nil, err
		}
	}
	rs, done, err := f.records(false, f.Format.names())
	if err != nil {
		return nil, err
	}
	r, err := newReader(&f.Format, rs)
	if err != nil {
		done()
		return nil, err
	}
	if f.src.once() && f.src.ahead.full && !r.messages {
		f.later(r, rs)
	}
	return &Rows{r: r, done: done}, nil
}

// reopen opens the workbook of a format that was said.
func (f *File) reopen() error {
	c, err := f.src.open(f.Format.Member, false)
	if err != nil {
		return err
	}
	defer c.Close()
	if c.book == nil {
		return fmt.Errorf("%s is not a workbook, but the format expects one", f.src.name)
	}
	f.book, err = openWorkbook(f.src.name, c.book)
	return err
}

// Next overwrites row; io.EOF says that there is none any more.
func (r *Rows) Next(row *Row) error {
	for {
		if err := r.r.next(row); err != nil || row.Last > r.after {
			return err
		}
	}
}

// Ready reports whether Next will answer without waiting for a slow input.
func (r *Rows) Ready() bool { return r.r.rs.ready() }

// Doubtful is how many times lie in an hour that came twice, with nothing that tells in which.
func (r *Rows) Doubtful() int64 {
	if r.r.clock.zone == nil {
		return 0
	}
	return r.r.clock.zone.doubtful()
}

// Close ends the walk.
func (r *Rows) Close() { r.done() }

// span finds the first and the last time, and whether the newest row is the first.
func (f *File) span(d *decider) error {
	if f.Format.Time == "" || f.Format.Time == NoTime {
		return nil
	}
	parts, err := f.Format.timeParts()
	if err != nil {
		return err
	}
	z, err := newZone(f.Format.TimeZone)
	if err != nil {
		return err
	}
	c := clock{unit: f.Format.TimeUnit, layout: f.Format.TimeLayout, order: f.Format.DateOrder, base: f.Format.TimeBase, step: f.Format.TimeStep, zone: z, minutes: -1}
	steps, last := 0, int64(-1)
	for _, row := range append(d.p.rows[:len(d.p.rows):len(d.p.rows)], d.p.tail(len(d.names))) {
		us, err := c.micros([]byte(d.join(parts, row)), func() string { return "" })
		if err != nil {
			continue
		}
		if f.from == 0 {
			f.from = us
		}
		if last >= 0 && us > last {
			steps++
		}
		if last >= 0 && us < last {
			steps--
		}
		f.to, last = us, us
	}
	f.Format.Newest = f.Format.Newest || steps < 0
	return nil
}

// Head is the first n bytes of the input, unpacked, to tell it from others.
func (f *File) Head(n int) ([]byte, error) {
	c, err := f.src.open(f.Format.Member, true)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	var r io.Reader = c
	if c.book != nil {
		r = c.book
	}
	b := make([]byte, n)
	n, err = io.ReadFull(r, b)
	if err != nil && !errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF) {
		return nil, fmt.Errorf("read %s: %w", f.src.name, err)
	}
	return b[:n], nil
}

// RowsFrom goes on behind a row of an earlier walk: behind its last line, at its Next.
func (f *File) RowsFrom(line, offset int64) (*Rows, error) {
	rows, err := f.Rows()
	if err != nil || line == 0 {
		return rows, err
	}
	if done, err := rows.jump(f, line, offset); done || err != nil {
		if err != nil {
			rows.Close()
			return nil, fmt.Errorf("resume %s at byte %d: %w: the file is shorter than when the import began", f.src.name, offset, err)
		}
		return rows, nil
	}
	rows.after = line
	return rows, nil
}

// jump leaves out what need not be read again: lines, if no earlier one has a say in what a later one means.
func (r *Rows) jump(f *File, line, offset int64) (done bool, err error) {
	if r.r.clock.zone != nil || f.Format.Influx {
		return false, nil
	}
	var l *lines
	switch rs := r.r.rs.(type) {
	case *table:
		l = rs.l
	case *jsonLines:
		l = rs.l
	default:
		return false, nil
	}
	if s, ok := l.r.(*content); ok && s.file != nil && !s.packed {
		if st, err := s.file.Stat(); err != nil || st.Size() < offset {
			return false, io.ErrUnexpectedEOF
		}
		if _, err := s.file.Seek(offset, io.SeekStart); err != nil {
			return false, err
		}
		f.src.read.Store(offset)
		s.Reader = counter{s.file, &f.src.read}
	} else if _, err := io.CopyN(io.Discard, l.r, offset); err != nil {
		return false, err
	}
	l.number, l.offset = line, offset
	return true, nil
}
