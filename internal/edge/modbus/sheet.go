package modbus

import (
	"bytes"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"unicode"

	"github.com/sluice-iot/sluice/internal/lib/bom"
)

const sheetBytesMax = 8 << 20

// sheet is a register list. Its sections may have different headers; equal headings are one column.
type sheet struct {
	columns []*column
	lines   []int // of the rows
}

type column struct {
	heading  string
	meaning  meaning
	declared bool           // by the user
	cells    map[int]string // by line; none is empty
}

// values returns the cells from top to bottom.
func (c *column) values() (values []string) {
	for _, line := range slices.Sorted(maps.Keys(c.cells)) {
		values = append(values, c.cells[line])
	}
	return values
}

// find returns the first cell that matches, or "".
func (c *column) find(match func(string) bool) string {
	for _, cell := range c.values() {
		if match(cell) {
			return cell
		}
	}
	return ""
}

// keyword removes case, spaces and punctuation.
func keyword(text string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsLetter(r) || unicode.IsDigit(r) {
			return unicode.ToLower(r)
		}
		return -1
	}, text)
}

// readSheet finds the delimiter and the header of a CSV file.
func readSheet(file io.Reader, encoding string, declared Declarations, warn func(string)) (*sheet, error) {
	from, err := encodingNamed(encoding)
	if err != nil {
		return nil, err
	}
	text, err := io.ReadAll(io.LimitReader(file, sheetBytesMax+1))
	switch {
	case err != nil:
		return nil, err
	case len(text) > sheetBytesMax:
		return nil, fmt.Errorf("the file is larger than %d MiB", sheetBytesMax>>20)
	case bytes.HasPrefix(text, []byte("PK\x03")), bytes.HasPrefix(text, []byte("\xd0\xcf\x11")):
		return nil, errors.New("this is a workbook: save its sheet as CSV")
	}
	if text, err = io.ReadAll(bom.NewReader(bytes.NewReader(text), from)); err != nil {
		return nil, err
	}
	lines := strings.NewReplacer("\r\n", "\n", "\r", "\n", "\ufeff", "").Replace(string(text))
	for _, delimiter := range ",;\t|" {
		r := csv.NewReader(strings.NewReader(lines))
		r.Comma, r.FieldsPerRecord, r.LazyQuotes = delimiter, -1, true
		for range 50 { // titles may precede the header
			if header, _ := r.Read(); isHeader(header, declared) {
				return readRows(r, header, declared, warn)
			}
		}
	}
	return nil, errors.New("no header with a name and an address found: use --column HEADING=name and --column HEADING=address")
}

func isHeader(record []string, declared Declarations) bool {
	var hasName, hasAddress bool
	for _, heading := range record {
		m, _ := meaningOf(heading, declared)
		hasName = hasName || m == meansName || m == meansDescription || m == maybeName
		hasAddress = hasAddress || m == meansAddress || m == meansHex
	}
	return hasName && hasAddress
}

// repeatsHeadings recognizes the header of a section without addresses, such as one with offsets from another block.
func (s *sheet) repeatsHeadings(record []string) bool {
	const enough = 3
	repeated := 0
	for _, c := range s.columns {
		if slices.ContainsFunc(record, func(cell string) bool { return keyword(cell) == keyword(c.heading) }) {
			repeated++
		}
	}
	return repeated >= enough
}

// section returns the columns of a header. A heading that it repeats gets a number.
func (s *sheet) section(header []string, declared Declarations) (columns []*column) {
	seen := map[string]int{}
	for _, heading := range header {
		heading = strings.Join(strings.Fields(heading), " ")
		key := keyword(heading)
		seen[key]++
		if key == "" {
			heading = fmt.Sprintf("column %d", len(columns)+1)
		} else if seen[key] > 1 {
			heading = fmt.Sprintf("%s (%d)", heading, seen[key])
		}
		i := slices.IndexFunc(s.columns, func(c *column) bool { return keyword(c.heading) == keyword(heading) })
		if i < 0 {
			c := &column{heading: heading, cells: map[int]string{}}
			c.meaning, c.declared = meaningOf(heading, declared)
			i = len(s.columns)
			s.columns = append(s.columns, c)
		}
		columns = append(columns, s.columns[i])
	}
	return columns
}

func readRows(r *csv.Reader, header []string, declared Declarations, warn func(string)) (*sheet, error) {
	s := &sheet{}
	columns := s.section(header, declared)
	for {
		record, err := r.Read()
		if errors.Is(err, io.EOF) {
			return s, nil
		} else if err != nil {
			return nil, err
		}
		if !slices.ContainsFunc(record, isAddress) && (isHeader(record, declared) || s.repeatsHeadings(record)) {
			columns = s.section(record, declared)
			continue
		}
		line, _ := r.FieldPos(0)
		s.lines = append(s.lines, line)
		for i, cell := range record[:min(len(record), len(columns))] {
			if _, rest, _ := strings.Cut(cell, "\n"); strings.Count(rest, string(r.Comma)) >= max(len(columns)-1, 2) {
				warn(fmt.Sprintf("line %d: a cell seems to include the following rows: check its quotes", line))
			}
			if cell = cleanCell(cell); cell != "" {
				columns[i].cells[line] = cell
			}
		}
	}
}

// cleanCell removes placeholders, and what spreadsheets add to numbers.
func cleanCell(cell string) string {
	cell = strings.Trim(strings.TrimSpace(cell), `='"`)
	if slices.Contains([]string{"-", "–", "—", "/", "N/A", "n/a"}, cell) {
		return ""
	}
	if whole := strings.TrimSuffix(strings.TrimSuffix(cell, ".0"), ",0"); strings.Trim(whole, "0123456789") == "" {
		return whole
	}
	return cell
}
