package datafile

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
)

// elder is the format of an import that has been begun by a release without formats: CSV with its names in the
// first line. Everything that it sent has to come out of it again bit for bit.
func (f *File) elder() error {
	b, err := f.Head(headBytes)
	if err != nil {
		return err
	}
	first, rest, _ := bytes.Cut(b, []byte{'\n'})
	first = bytes.TrimRight(first, "\r")
	fm, opt := &f.Format, &f.opt
	names, err := f.elderNames(first)
	if err != nil {
		return err
	}
	fm.Kind, fm.Decimal, fm.Data = KindCSV, ".", 1
	if !opt.NoHeader {
		fm.Header, fm.Data = 1, 2
	}
	pick := func(said string, known []string) string {
		if said != "" || len(known) == 0 {
			return said
		}
		for _, k := range known {
			if i := slices.IndexFunc(names, func(n string) bool { return strings.EqualFold(n, k) }); i >= 0 {
				return names[i]
			}
		}
		return ""
	}
	if fm.DeviceID == "" {
		fm.Device = pick(fm.Device, []string{"device_id", "device", "id"})
	}
	fm.Time = pick(fm.Time, []string{"timestamp", "time", "ts", "unix_ts", "datetime", "date"})
	for _, n := range names {
		is := IsSkip
		if slices.Contains(fm.Elder, n) {
			is = n
		}
		fm.Columns = append(fm.Columns, Column{Name: n, Is: is})
	}
	// A slash had the month in front of it, a point the day.
	parts, err := fm.template("time", fm.Time)
	if fm.Time == NoTime || err != nil {
		return nil
	}
	if opt.NoHeader {
		rest = b
	}
	line, _, _ := bytes.Cut(rest, []byte{'\n'})
	delimiter, _, _ := delimiterOf(fm.Delimiter) // it is valid
	if cells, err := split(nil, bytes.TrimRight(line, "\r"), delimiter); err == nil {
		if r := (reader{}); bytes.IndexByte(r.join(parts, cells), '/') >= 0 {
			fm.DateOrder = orderMDY
		}
	}
	return nil
}

// elderNames are the names of the columns. The separator is the one that gives those of the sensors.
func (f *File) elderNames(first []byte) ([]string, error) {
	fm, opt := &f.Format, &f.opt
	said, known, err := delimiterOf(fm.Delimiter)
	if err != nil {
		return nil, err
	}
	candidates := []byte{',', ';', '\t', '|', blanks}
	if known {
		candidates = []byte{said}
	}
	var best []string
	for _, d := range candidates {
		cells, err := split(nil, first, d)
		if err != nil || len(cells) <= len(best) {
			continue
		}
		names := make([]string, len(cells))
		for i, c := range cells {
			if names[i] = string(c); opt.NoHeader {
				names[i] = fmt.Sprintf("c%d", i+1)
			}
		}
		if opt.NoHeader && len(opt.Names) == len(names) {
			names = opt.Names
		}
		if !slices.ContainsFunc(fm.Elder, func(s string) bool { return !slices.Contains(names, s) }) {
			best, fm.Delimiter = names, delimiterName(d)
		}
	}
	if best == nil {
		return nil, errors.New("the first line no longer has the columns " + listed(fm.Elder))
	}
	return best, nil
}

// compare refuses an input whose columns are not those of a format file: a column that has moved would be read
// as another one.
func (f *File) compare() error {
	fm := &f.Format
	if fm.Header == 0 || fm.Influx || fm.Kind != KindCSV && fm.Kind != KindWorkbook || fm.index(clockName) >= 0 {
		return nil // names are looked up in every row, or there are none
	}
	c, err := f.src.open(fm.Member, true)
	if err != nil {
		return err
	}
	defer c.Close()
	data := fm.Data
	fm.Data = fm.Header
	defer func() { fm.Data = data }()
	if fm.Kind == KindWorkbook {
		if err := f.reopen(); err != nil {
			return err
		}
	}
	rs, done, err := f.records(true, nil)
	if err != nil {
		return err
	}
	defer done()
	var r record
	for r.line < fm.Header {
		if err := rs.next(&r); errors.Is(err, io.EOF) {
			return fmt.Errorf("line %d is not the header line that the format expects", fm.Header)
		} else if err != nil {
			return err
		}
	}
	if n := len(bytes.Join(r.cells[min(len(r.cells), len(fm.Columns)):], nil)); n > 0 {
		return fmt.Errorf("line %d has %d columns, but the format expects %d: edit the format file, or generate a new one with --dry-run --save-format", fm.Header, len(r.cells), len(fm.Columns))
	}
	for i, want := range fm.Columns {
		got := ""
		if i < len(r.cells) {
			got = string(bytes.TrimSpace(r.cells[i]))
		}
		if i == 0 && !strings.HasPrefix(want.Name, "#") {
			got = strings.TrimLeft(got, "# ")
		}
		if got != want.Name && !strings.HasPrefix(want.Name, got+" [") && got != "" && numberedName(got, i) != want.Name {
			return fmt.Errorf("column %d is %s, but the format expects %s: edit the format file, or generate a new one with --dry-run --save-format", i+1, shown(got), shown(want.Name))
		}
	}
	return nil
}
