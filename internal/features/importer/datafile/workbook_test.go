package datafile

import (
	"bytes"
	"compress/gzip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/xuri/excelize/v2"
	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/encoding/unicode"
)

// sheet fills a sheet of a new workbook.
func sheet(t *testing.T, f *excelize.File, name string, rows ...[]any) {
	t.Helper()
	if _, err := f.NewSheet(name); err != nil {
		t.Fatal(err)
	}
	for i, row := range rows {
		cell, err := excelize.CoordinatesToCellName(1, i+1)
		if err == nil {
			err = f.SetSheetRow(name, cell, &row)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}

func book(t *testing.T, f *excelize.File) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "a.xlsx")
	if err := f.DeleteSheet("Sheet1"); err != nil {
		t.Fatal(err)
	}
	if err := f.SaveAs(path); err != nil {
		t.Fatal(err)
	}
	return path
}

func readFile(t *testing.T, o Options) (*File, string) {
	t.Helper()
	f, err := Open(o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(f.Close)
	got, err := walk(f, true)
	if err != nil {
		t.Fatal(err)
	}
	return f, got
}

func TestWorkbooks(t *testing.T) {
	at := time.Date(2026, 1, 23, 15, 0, 0, 0, time.UTC)
	f := excelize.NewFile()
	sheet(t, f, "Notes", []any{"Boiler house"}, []any{"read by hand"})
	sheet(t, f, "January", []any{"Boiler house"}, []any{}, []any{"Time", "Flow [°C]", "Open"}, []any{at, 55.125, true}, []any{at.Add(time.Minute), "n/a", false}, []any{at.Add(2 * time.Minute), "broken", true})
	sheet(t, f, "February", []any{"Boiler house"}, []any{}, []any{"Time", "Flow [°C]", "Open"}, []any{at.AddDate(0, 1, 0), 54, true})
	o := Options{Path: book(t, f)}
	o.DeviceID = "d"
	file, got := readFile(t, o)
	want := "4 2026-01-23T15:00:00 Flow [°C]=55.125 Open=1;5 2026-01-23T15:01:00 Open=0;6 2026-01-23T15:02:00 Open=1 !;10 2026-02-23T15:00:00 Flow [°C]=54 Open=1;"
	if got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
	if said := strings.Join(file.Describe(), "\n"); !strings.Contains(said, "January, February") || !strings.Contains(said, "skipped: sheet Notes") {
		t.Errorf("said\n%s", said)
	}
	o.Sheets = []string{"February"}
	if _, got := readFile(t, o); got != "4 2026-02-23T15:00:00 Flow [°C]=54 Open=1;" {
		t.Errorf("one sheet: got %s", got)
	}
	o.Sheets = []string{"March"}
	if _, err := Open(o); err == nil || !strings.Contains(err.Error(), "the sheets are Notes, January, February") {
		t.Errorf("no such sheet: %v", err)
	}
}

func TestDateAndTimeOfAWorkbookInTwoColumns(t *testing.T) {
	f := excelize.NewFile()
	style, err := f.NewStyle(&excelize.Style{NumFmt: 14})
	if err != nil {
		t.Fatal(err)
	}
	clock, err := f.NewStyle(&excelize.Style{NumFmt: 21})
	if err != nil {
		t.Fatal(err)
	}
	sheet(t, f, "A", []any{"Date", "Time", "v"}, []any{46045, 0.625, 1}, []any{46045, 0.75, 2})
	if err := f.SetCellStyle("A", "A2", "A3", style); err != nil {
		t.Fatal(err)
	}
	if err := f.SetCellStyle("A", "B2", "B3", clock); err != nil {
		t.Fatal(err)
	}
	o := Options{Path: book(t, f)}
	o.DeviceID = "d"
	if _, got := readFile(t, o); got != "2 2026-01-23T15:00:00 v=1;3 2026-01-23T18:00:00 v=2;" {
		t.Errorf("got %s", got)
	}
}

func TestEncodingsAndPackings(t *testing.T) {
	const text = "Zeit;Außen [°C]\r\n2026-01-23 15:00;21,5\r\n2026-01-23 15:01;21,6\r\n"
	const want = "2 2026-01-23T15:00:00 Außen [°C]=21.5;3 2026-01-23T15:01:00 Außen [°C]=21.6;"
	latin, err := charmap.Windows1252.NewEncoder().String(text)
	if err != nil {
		t.Fatal(err)
	}
	wide := func(e unicode.Endianness, b unicode.BOMPolicy) string {
		s, err := unicode.UTF16(e, b).NewEncoder().String(text)
		if err != nil {
			t.Fatal(err)
		}
		return s
	}
	var packed bytes.Buffer
	z := gzip.NewWriter(&packed)
	_, _ = z.Write([]byte(text)) // a buffer takes everything
	if err := z.Close(); err != nil {
		t.Fatal(err)
	}
	for name, b := range map[string]string{
		"UTF-8": text, "with its mark": "\xef\xbb\xbf" + text, "Windows-1252": latin, "UTF-16": wide(unicode.LittleEndian, unicode.UseBOM),
		"UTF-16 big": wide(unicode.BigEndian, unicode.UseBOM), "UTF-16 without a mark": wide(unicode.LittleEndian, unicode.IgnoreBOM),
		"carriage returns": strings.ReplaceAll(text, "\n", ""), "gzip": packed.String(),
	} {
		path := filepath.Join(t.TempDir(), "a.csv")
		if err := os.WriteFile(path, []byte(b), 0o644); err != nil {
			t.Fatal(err)
		}
		o := Options{Path: path}
		o.DeviceID = "d"
		if declared := map[string]string{"Windows-1252": "windows-1252", "UTF-16 without a mark": "utf-16le"}[name]; declared != "" {
			if got, err := rowsOf(o, b); err == nil || !strings.Contains(err.Error(), "--encoding") {
				t.Errorf("%s without a declaration: got %s, %v", name, got, err)
			}
			o.Encoding = declared
		}
		if _, got := readFile(t, o); got != want {
			t.Errorf("%s: got %s", name, got)
		}
		if got, err := rowsOf(o, b); err != nil || got != want {
			t.Errorf("%s on standard input: got %s, %v", name, got, err)
		}
	}
}

// TestFormatFileIsUsedAgain saves a format, and uses it for the next export, whose columns have to be the same.
func TestFormatFileIsUsedAgain(t *testing.T) {
	dir := t.TempDir()
	write := func(name, text string) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
		return path
	}
	o := Options{Path: write("a.csv", "Report\ntime;flow;note\n13/02/2026 15:00;1,5;x\n14/02/2026 15:00;1,6;y\n"), Map: []string{"flow=boiler.flow"}}
	o.DeviceID = "d"
	f, _ := readFile(t, o)
	b, err := f.Format.Encode()
	if err != nil {
		t.Fatal(err)
	}
	saved, err := Load(write("a.yaml", string(b)))
	if err != nil {
		t.Fatalf("%v in\n%s", err, b)
	}
	next := Options{Format: *saved, Complete: true, Fixed: true, Path: write("b.csv", "Report\ntime;flow;note\n01/03/2026 15:00;1,7;\n")}
	if _, got := readFile(t, next); got != "3 2026-03-01T15:00:00 boiler.flow=1.7;" {
		t.Errorf("got %s with\n%s", got, b)
	}
	next.Path = write("c.csv", "Report\ntime;return;flow\n01/03/2026 15:00;1,7;1\n")
	if _, err := Open(next); err == nil || !strings.Contains(err.Error(), "column 2 is return, but the format expects flow") {
		t.Errorf("other columns: %v", err)
	}
}
