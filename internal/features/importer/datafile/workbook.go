package datafile

import (
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/xuri/excelize/v2"

	"github.com/sluice-iot/sluice/internal/lib/moment"
)

// workbook reads the sheets of an Excel file one behind the other. A cell is what it holds, not what it
// shows: 21.4999 and not 21.5; but a number that shows as a date is one.
type workbook struct {
	f       *excelize.File
	sheets  []string
	data    int64 // first row with data, of every sheet
	at      int   // sheet
	rows    *excelize.Rows
	row     int64 // of the sheet
	before  int64 // rows of the sheets before
	dates   map[int]bool
	since04 bool // days count from 1904
}

// sheetUnpackedBytes is how much of a sheet may be in memory; more is unpacked to a temporary file.
const sheetUnpackedBytes = 4 << 20

func openWorkbook(name string, r io.Reader) (*excelize.File, error) {
	f, err := excelize.OpenReader(r, excelize.Options{UnzipXMLSizeLimit: sheetUnpackedBytes})
	if err != nil {
		return nil, fmt.Errorf("read workbook %s: %w", name, err)
	}
	return f, nil
}

func newWorkbook(f *excelize.File, sheets []string) (*workbook, error) {
	w := &workbook{f: f, sheets: sheets, at: -1}
	if p, err := f.GetWorkbookProps(); err == nil && p.Date1904 != nil {
		w.since04 = *p.Date1904
	}
	return w, w.turn()
}

// turn opens the next sheet.
func (w *workbook) turn() error {
	w.before += w.row
	w.at, w.row = w.at+1, 0
	if w.rows != nil {
		_ = w.rows.Close() // read only
		w.rows = nil
	}
	if w.at >= len(w.sheets) {
		return io.EOF
	}
	sheet := w.sheets[w.at]
	var err error
	if w.dates, err = dateColumns(w.f, sheet); err != nil {
		return fmt.Errorf("sheet %s: %w", sheet, err)
	}
	if w.rows, err = w.f.Rows(sheet); err != nil {
		return fmt.Errorf("sheet %s: %w", sheet, err)
	}
	return nil
}

// dateColumns are the columns whose numbers show as dates or times in the first rows.
func dateColumns(f *excelize.File, sheet string) (map[int]bool, error) {
	shown, err := f.Rows(sheet)
	if err != nil {
		return nil, err
	}
	defer shown.Close()
	held, err := f.Rows(sheet)
	if err != nil {
		return nil, err
	}
	defer held.Close()
	count := map[int]int{}
	for n := 0; n < sampleRows && shown.Next() && held.Next(); n++ {
		texts, err := shown.Columns()
		if err != nil {
			return nil, err
		}
		values, err := held.Columns(excelize.Options{RawCellValue: true})
		if err != nil {
			return nil, err
		}
		for i := range min(len(texts), len(values)) {
			if values[i] == "" || texts[i] == values[i] || !plain([]byte(values[i])) {
				continue
			}
			if lookOf(texts[i]) == lookTime || moment.BeginsWithMonth(strings.TrimLeft(texts[i], "0123456789. -/")) {
				count[i]++
			} else {
				count[i]--
			}
		}
	}
	dates := map[int]bool{}
	for i, n := range count {
		dates[i] = n > 0
	}
	return dates, nil
}

// next implements records. Rows are numbered through all sheets.
func (w *workbook) next(r *record) error {
	*r = record{cells: r.cells[:0]}
	for w.rows == nil || !w.rows.Next() {
		if w.rows != nil && w.rows.Error() != nil {
			return fmt.Errorf("sheet %s: %w", w.sheets[w.at], w.rows.Error())
		}
		if err := w.turn(); err != nil {
			return err
		}
	}
	w.row++
	values, err := w.rows.Columns(excelize.Options{RawCellValue: true})
	if err != nil {
		return fmt.Errorf("sheet %s, row %d: %w", w.sheets[w.at], w.row, err)
	}
	r.line = w.before + w.row
	r.last, r.offset, r.next = r.line, r.line-1, r.line
	r.blank = true
	for i, v := range values {
		v = strings.TrimSpace(v)
		if v != "" && w.dates[i] {
			v = w.date(v)
		}
		r.blank = r.blank && v == ""
		r.cells = append(r.cells, []byte(v))
	}
	r.blank = r.blank || w.row < w.data
	return nil
}

// date turns a number of days into a date, or into a time of day below one.
func (w *workbook) date(cell string) string {
	x, err := strconv.ParseFloat(cell, 64)
	if err != nil || x < 0 || x > 2_958_465 { // 9999-12-31
		return cell
	}
	if x < 1 {
		return time.UnixMicro(int64(x*86400e3+0.5) * 1000).UTC().Format("15:04:05.999")
	}
	if w.since04 {
		x += 1462
	}
	t := time.UnixMilli(int64((x+excelEpoch)*86400e3 + 0.5)).UTC()
	if t.Hour() == 0 && t.Minute() == 0 && t.Second() == 0 && t.Nanosecond() == 0 {
		return t.Format("2006-01-02")
	}
	return t.Format("2006-01-02 15:04:05.999")
}

func (w *workbook) ready() bool { return true }

func (w *workbook) close() {
	if w.rows != nil {
		_ = w.rows.Close() // read only
	}
}

// sheetsOf chooses the sheets to read: the one that is said, the only one with a table, or all that have
// the same columns.
func sheetsOf(f *excelize.File, said []string) (sheets, others []string, err error) {
	list := f.GetSheetList()
	if len(said) > 0 {
		for _, s := range said {
			if i, _ := f.GetSheetIndex(s); i < 0 {
				return nil, nil, fmt.Errorf("no sheet %q; the sheets are %s", s, listed(list))
			}
		}
		return said, nil, nil
	}
	type found struct {
		name    string
		columns string
		timed   bool
	}
	var tables []found
	for _, s := range list {
		if visible, err := f.GetSheetVisible(s); err != nil || !visible {
			continue
		}
		w, err := newWorkbook(f, []string{s})
		if err != nil {
			return nil, nil, err
		}
		rows := sample(w, sampleRows)
		if w.rows != nil {
			_ = w.rows.Close() // read only
		}
		if len(rows) == 0 {
			continue
		}
		h := sniffHeading(pad(rows))
		timed := false
		for _, r := range rows {
			for _, c := range r.cells {
				timed = timed || r.line >= h.data && lookOf(c) == lookTime
			}
		}
		tables = append(tables, found{s, strings.Join(h.names, "\x00"), timed && len(rows) > 1})
	}
	if len(tables) == 0 {
		return nil, nil, fmt.Errorf("all sheets are empty: %s", listed(list))
	}
	anyTimed := false
	for _, t := range tables {
		anyTimed = anyTimed || t.timed
	}
	columns := ""
	for _, t := range tables {
		switch {
		case anyTimed && !t.timed:
			others = append(others, t.name)
		case len(sheets) == 0:
			sheets, columns = append(sheets, t.name), t.columns
		case t.columns == columns && columns != "":
			sheets = append(sheets, t.name)
		default:
			return nil, nil, fmt.Errorf("sheets %s and %s hold different tables: choose with --sheet", sheets[0], t.name)
		}
	}
	return sheets, others, nil
}

// pad gives rows that end early their empty cells: a workbook does not keep those.
func pad(rows []sampled) []sampled {
	width := 0
	for _, r := range rows {
		width = max(width, len(r.cells))
	}
	for i := range rows {
		for len(rows[i].cells) < width {
			rows[i].cells = append(rows[i].cells, "")
		}
	}
	return rows
}
