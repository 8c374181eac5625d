package parquet

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"testing"

	"github.com/sluice-iot/sluice/internal/testing/testenv"
	"github.com/sluice-iot/sluice/telemetry"
)

// storeOfBatches has flushed, compacted and large files. It returns their folder, and their
// rows as told gives them.
func storeOfBatches(t *testing.T) (dir string, rows []string) {
	t.Helper()
	dir = filepath.Join(t.TempDir(), "store")
	s := open(t, dir)
	m := flushes(t, s, 1, 40)
	compactAll(t, s, 1)
	large := []*telemetry.Batch{fleet(2, 0, 7, 7, 800, t0), withCounters(3), sparse(40)}
	for _, b := range large {
		if _, err := s.Write(t.Context(), b); err != nil {
			t.Fatal(err)
		}
	}
	for _, b := range append(m.batches, large...) {
		for _, r := range b.Rows {
			rows = append(rows, told([]any{strconv.FormatInt(r.Time, 10), b.Devices[r.Device], b.Sensors[r.Sensor], r.Value,
				float64(r.Score), strconv.FormatInt(r.Received, 10), float64(r.Quality)}))
		}
	}
	slices.Sort(rows)
	return dir, rows
}

// told is a row as text: time, device, sensor, value, score, received, quality.
func told(row []any) string { return fmt.Sprint(row...) }

func sameRows(t *testing.T, got [][]any, want []string) {
	t.Helper()
	rows := make([]string, len(got))
	for i, row := range got {
		rows[i] = told(row)
	}
	slices.Sort(rows)
	if !slices.Equal(rows, want) {
		t.Errorf("%d rows are not the %d that were written; the first is %s, want %s", len(rows), len(want), rows[:1], want[:1])
	}
}

// foreign runs a program that prints lines of JSON.
func foreign(t *testing.T, dir, program string, args ...string) *json.Decoder {
	t.Helper()
	if _, err := exec.LookPath(program); err != nil {
		testenv.Missing(t, "%v", err)
	}
	cmd := exec.CommandContext(t.Context(), program, args...)
	cmd.Dir, cmd.Stderr = dir, os.Stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v", program, err)
	}
	return json.NewDecoder(bytes.NewReader(out))
}

func equalRows(a, b [][]any) bool {
	return slices.EqualFunc(a, b, slices.Equal[[]any])
}

// TestDuckDBReadsAStoreAsItIs: flushed and compacted files, by the names and types
// that FORMAT.md gives, with the units in their metadata.
func TestDuckDBReadsAStoreAsItIs(t *testing.T) {
	testenv.Extended(t)
	const place = "testdata/duckdb"
	if _, err := os.Stat(place + "/node_modules"); err != nil {
		testenv.Missing(t, "DuckDB is not installed: make test-deps installs it")
	}
	dir, rows := storeOfBatches(t)
	files := "'" + filepath.Join(dir, "*", "*.parquet") + "'"
	lines := foreign(t, place, "node", "query.mjs",
		"select column_name, column_type from (describe from "+files+")",
		"select distinct decode(value) from parquet_kv_metadata("+files+") where decode(key) = '"+keyUnits+"'",
		"select epoch_us(time), device_id, sensor, value, score, epoch_us(received), quality from "+files)
	var answers [3][][]any
	for i := range answers {
		if err := lines.Decode(&answers[i]); err != nil {
			t.Fatal(err)
		}
	}
	want := [][]any{
		{"time", "TIMESTAMP WITH TIME ZONE"}, {"device_id", "VARCHAR"}, {"sensor", "VARCHAR"}, {"value", "DOUBLE"},
		{"score", "FLOAT"}, {"received", "TIMESTAMP WITH TIME ZONE"}, {"quality", "SMALLINT"},
	}
	if !equalRows(answers[0], want) {
		t.Errorf("columns are %v, want %v", answers[0], want)
	}
	if got := answers[1]; !equalRows(got, [][]any{{unitsText}}) {
		t.Errorf("units are %v, want %q", got, unitsText)
	}
	sameRows(t, answers[2], rows)
}

func TestPandasReadsAStoreAsItIs(t *testing.T) {
	testenv.Extended(t)
	const place = "testdata/pandas"
	python, err := filepath.Abs(place + "/env/bin/python")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(python); err != nil {
		testenv.Missing(t, "pandas is not installed: make test-deps installs it")
	}
	dir, rows := storeOfBatches(t)
	files, err := filepath.Glob(filepath.Join(dir, "*", "*.parquet"))
	if err != nil {
		t.Fatal(err)
	}
	lines := foreign(t, place, python, append([]string{"read.py"}, files...)...)
	var columns [][]any
	if err := lines.Decode(&columns); err != nil {
		t.Fatal(err)
	}
	want := [][]any{
		{"time", "datetime64[us, UTC]"}, {"device_id", "str"}, {"sensor", "str"}, {"value", "float64"},
		{"score", "float32"}, {"received", "datetime64[us, UTC]"}, {"quality", "int16"},
	}
	if !equalRows(columns, want) {
		t.Errorf("columns are %v, want %v", columns, want)
	}
	var got [][]any
	for {
		var row []any
		if err := lines.Decode(&row); err == io.EOF {
			break
		} else if err != nil {
			t.Fatal(err)
		}
		for _, i := range []int{0, 5} { // times of 16 digits
			row[i] = strconv.FormatFloat(row[i].(float64), 'f', -1, 64)
		}
		got = append(got, row)
	}
	sameRows(t, got, rows)
}
