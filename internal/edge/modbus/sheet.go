package modbus

import (
	"bytes"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/encoding/charmap"

	"github.com/sluice-iot/sluice/internal/lib/bom"
)

const sheetBytesMax = 8 << 20

// sheetRow is a row of a register list, by the names in sheetColumns.
type sheetRow struct {
	line  int
	cells map[string]string
}

// sheetColumns match headings after keyword. The first column that matches an entry is used.
var sheetColumns = []struct{ name, headings string }{
	{"name", `(register|signal|parameter|variable|point|tag|sensor)?name|signal|parameter|variable|point|tag|sensor|bezeichnung`},
	{"description", `description|label|meaning|measurement|beschreibung`},
	{"address", `(modbus|modicon|start|starting|pdu)?((reg|register)?(address|addr|adresse)|reg|register(no|number)?)(dec|decimal|[01]based)?`},
	{"hex", `(modbus|start)?(reg|register)?(address|addr|adresse)?hex|hexaddress`},
	{"table", `table|(register|object)type|area|fc|function(code)?`},
	{"type", `(data|daten)?(type|typ|format)`},
	{"length", `length|size|words|quantity|count|(numberof)?registers|länge`},
	{"scale", `scale|scaling|multiplier|resolution|(scale|scaling)?factor|faktor|sf`},
	{"divisor", `gain|divisor|divider`},
	{"offset", `offset`},
	{"unit", `(engineering)?units?|uom|einheit`},
	{"bits", `bits?`},
	{"order", `(byte|word)order`},
	{"invalid", `invalid|nan`},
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

// readSheet finds the encoding, the delimiter and the header of a CSV file.
func readSheet(file io.Reader, warn func(string)) ([]sheetRow, error) {
	text, err := io.ReadAll(io.LimitReader(file, sheetBytesMax+1))
	switch {
	case err != nil:
		return nil, err
	case len(text) > sheetBytesMax:
		return nil, fmt.Errorf("the file is larger than %d MiB", sheetBytesMax>>20)
	case bytes.HasPrefix(text, []byte("PK\x03")), bytes.HasPrefix(text, []byte("\xd0\xcf\x11")):
		return nil, errors.New("this is a workbook: save its sheet as CSV")
	}
	if text = bom.UTF8(text); !utf8.Valid(text) {
		text, _ = charmap.Windows1252.NewDecoder().Bytes(text) // every byte has a character
	}
	lines := strings.NewReplacer("\r\n", "\n", "\r", "\n", "\ufeff", "").Replace(string(text))
	patterns := make([]*regexp.Regexp, len(sheetColumns))
	for i, c := range sheetColumns {
		patterns[i] = regexp.MustCompile("^(" + c.headings + ")$")
	}
	for _, delimiter := range ",;\t|" {
		r := csv.NewReader(strings.NewReader(lines))
		r.Comma, r.FieldsPerRecord, r.LazyQuotes = delimiter, -1, true
		for range 50 { // titles may precede the header
			header, _ := r.Read()
			if columns, unused := matchHeader(header, patterns); columns != nil {
				if unused != nil {
					warn(fmt.Sprintf("ignored columns: %q", unused))
				}
				return readRows(r, columns, warn)
			}
		}
	}
	return nil, errors.New("no header found: the columns name and address are required")
}

func matchHeader(header []string, patterns []*regexp.Regexp) (columns map[string]int, unused []string) {
	columns = map[string]int{}
	has := func(name string) bool { _, ok := columns[name]; return ok }
	for at, heading := range header {
		short, _, _ := strings.Cut(heading, "(")
		i := slices.IndexFunc(patterns, func(p *regexp.Regexp) bool { return p.MatchString(keyword(heading)) })
		if i < 0 && !strings.Contains(keyword(heading), "byte") {
			i = slices.IndexFunc(patterns, func(p *regexp.Regexp) bool { return p.MatchString(keyword(short)) })
		}
		if i >= 0 && !has(sheetColumns[i].name) {
			columns[sheetColumns[i].name] = at
		} else if heading != "" {
			unused = append(unused, heading)
		}
	}
	if !has("address") && !has("hex") || !has("name") && !has("description") {
		return nil, nil
	}
	return columns, unused
}

func readRows(r *csv.Reader, columns map[string]int, warn func(string)) (rows []sheetRow, _ error) {
	for {
		record, err := r.Read()
		if errors.Is(err, io.EOF) {
			return rows, nil
		} else if err != nil {
			return nil, err
		}
		row := sheetRow{cells: map[string]string{}}
		row.line, _ = r.FieldPos(0)
		for _, cell := range record {
			if _, rest, _ := strings.Cut(cell, "\n"); strings.Count(rest, string(r.Comma)) >= max(len(columns)-1, 2) {
				warn(fmt.Sprintf("line %d: a cell seems to include the following rows: check its quotes", row.line))
			}
		}
		for name, at := range columns {
			if at >= len(record) {
				continue
			}
			if cell := strings.Trim(strings.TrimSpace(record[at]), `='"`); !slices.Contains([]string{"", "-", "–", "—", "/", "N/A", "n/a"}, cell) {
				row.cells[name] = cell
				if whole := strings.TrimSuffix(strings.TrimSuffix(cell, ".0"), ",0"); strings.Trim(whole, "0123456789") == "" {
					row.cells[name] = whole
				}
			}
		}
		if len(row.cells) > 0 {
			rows = append(rows, row)
		}
	}
}
