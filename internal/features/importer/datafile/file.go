package datafile

import (
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/xuri/excelize/v2"
	"golang.org/x/text/transform"

	"github.com/sluice-iot/sluice/telemetry/devicetag"
)

// File is an input whose form is known.
type File struct {
	Format  Format
	Notes   []string // what a person should know of it
	LeftOut []string // columns and sheets that may say something and are not read

	src      *source
	opt      Options
	dayFirst bool  // by convention, without Format.DateOrder
	zoneless bool  // times name no zone, and none was said
	timed    bool  // from and to are known
	from, to int64 // earliest and latest time, microseconds
	texts    []int // columns without a number in the beginning of an input that is read once
	lastLine int64 // the last line or record that detection saw; 0 if unknown
	book     *excelize.File
	tags     *devicetag.Survey // of points without a device tag; nil after detection

	topicTags bool // one of the first points has a tag named topic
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
	f.Format.NoValue = slices.Clone(opt.NoValue)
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
	case f.Format.Kind == KindWorkbook || f.Format.Kind == KindParquet:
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
	text, err := decoded(c, fm.Encoding)
	if err != nil {
		done()
		return nil, nil, err
	}
	if grow && f.partial() && (fm.Kind == KindCSV || fm.Kind == KindLineProtocol) {
		text = &wholeLines{r: text}
	}
	end := done
	switch fm.Kind {
	case KindParquet:
		if err = errors.New("not a Parquet file"); c.parquet == nil {
			break
		}
		var p *parquetRows
		if p, err = openParquet(c.parquet, &f.src.read, newKeys(names, grow)); err == nil {
			return p, func() { p.close(); end() }, nil
		}
	case KindLineProtocol:
		if rs, err = newPoints(text, fm, f.tags); err == nil {
			return rs, done, nil
		}
	case KindCSV:
		return fm.clocks(f.table(text, fm.raw(names), grow), names, false), done, nil
	case KindNDJSON, KindMessages:
		if fm.Kind == KindMessages && fm.Records != "" {
			d := newDocument(text, newKeys(names, grow), fm.Records)
			d.raw = true
			d.nesting.ReportOthers = fm.Nesting.ReportOthers
			return d, done, nil
		}
		k := newKeys(names, grow)
		return &jsonLines{l: newLines(text, '\n'), keys: k, records: fm.Records, nesting: fm.Nesting, raw: fm.Kind == KindMessages}, done, nil
	case KindJSON:
		d := newDocument(transform.NewReader(text, &nanToNull{}), newKeys(names, grow), fm.Records)
		d.nesting = fm.Nesting
		return d, func() { d.columnar.close(); d.index.close(); end() }, nil
	default:
		err = fmt.Errorf("unknown format %q", fm.Kind)
	}
	done()
	return nil, nil, err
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

// Rows reads all rows. An input that can be read only once has one walk.
type Rows struct {
	r     *reader
	done  func()
	after int64 // rows up to this line have been read by an earlier walk

	records  int64 // see Records
	line     int64 // the last one read
	lastLine int64 // see File
	sparse   bool  // line numbers may have gaps

	recording *recording // nil without Convert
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
	if f.partial() && !r.messages {
		f.later(r, rs)
	}
	return &Rows{r: r, done: done, lastLine: f.lastLine, sparse: f.Format.Kind == KindWorkbook}, nil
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
	if r.recording != nil {
		return r.nextConverted(row)
	}
	return r.nextRow(row)
}

func (r *Rows) nextRow(row *Row) error {
	for {
		if err := r.r.next(row); err != nil {
			return err
		}
		if !r.sparse {
			r.records += max(0, row.Line-r.line-1)
		}
		if r.line = row.Last; row.Last <= r.after {
			continue
		}
		if !row.Blank {
			r.records++
		}
		return nil
	}
}

// Records returns the number of records in a completed walk. It includes lines that Next never returned: gaps in the line
// numbers, and lines at the end that only detection saw.
func (r *Rows) Records() int64 { return r.records + max(0, r.lastLine-r.line) }

// Rereadable reports whether Rows can be called more than once.
func (f *File) Rereadable() bool { return !f.src.once() }

// Ready reports whether Next will answer without waiting for a slow input.
func (r *Rows) Ready() bool {
	return r.recording != nil && len(r.recording.waiting) > 0 || r.r.rs.ready()
}

// Doubtful is how many times lie in an hour that came twice, with nothing that tells in which.
func (r *Rows) Doubtful() int64 {
	if r.r.clock.zone == nil {
		return 0
	}
	return r.r.clock.zone.doubtful()
}

// Close ends the walk.
func (r *Rows) Close() { r.done() }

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
	if r.r.clock.zone != nil || f.Format.Influx || slices.ContainsFunc(f.Format.Columns, func(c Column) bool { return c.Is == IsUnit }) {
		return false, nil
	}
	var l *lines
	switch rs := r.r.rs.(type) {
	case *table:
		l = rs.l
	case *jsonLines:
		l = rs.l
	case *points:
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
	r.line = line
	return true, nil
}

// Timed reports whether detection has found times, or the format names their column.
func (f *File) Timed() bool { return f.timed || f.Format.Time != "" && f.Format.Time != NoTime }
