package datafile

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/deprecated"

	"github.com/sluice-iot/sluice/telemetry"
)

func parquetOf[T any](t *testing.T, rows ...T) string {
	t.Helper()
	var b bytes.Buffer
	if err := parquet.Write(&b, rows, parquet.MaxRowsPerRowGroup(2), parquet.Compression(&parquet.Snappy)); err != nil {
		t.Fatal(err)
	}
	return b.String()
}

func gzipped(text string) string {
	var b bytes.Buffer
	w := gzip.NewWriter(&b)
	w.Write([]byte(text))
	w.Close()
	return b.String()
}

func TestParquet(t *testing.T) {
	type typed struct {
		Time   int64            `parquet:"__index_level_0__,timestamp(nanosecond:local)"`
		Single float32          `parquet:"single"`
		Price  int64            `parquet:"price,decimal(2:10)"`
		Count  uint32           `parquet:"count"`
		Null   *float64         `parquet:"null"`
		Phases []float64        `parquet:"phase,list"`
		Extra  map[string]int32 `parquet:"extra"`
	}
	type spark struct {
		Time deprecated.Int96 `parquet:"time"`
		On   bool             `parquet:"on"`
	}
	type segment struct {
		Time   int64   `parquet:"time,timestamp(microsecond)"`
		Sensor string  `parquet:"sensor,dict"`
		Value  float64 `parquet:"value"`
	}
	type lz4 struct {
		Value float64 `parquet:"value,lz4"`
	}
	const at = 1769180400_000000
	own := parquetOf(t, segment{at, "flow", 1.5},
		segment{at, telemetry.Key{Sensor: "flow", Status: telemetry.StatusStale}.String(), 0},
		segment{at, telemetry.Key{Sensor: "pump", IsText: true, Text: "RUN"}.String(), 1})
	const ownRows = "flow=1.5\n2 d 2026-01-23T15:00:00 flow=0!stale\n3 d 2026-01-23T15:00:00 pump=\"RUN\""
	for name, c := range map[string]struct{ file, want string }{
		"types in local time": {parquetOf(t, typed{at * 1000, 21.1, -1250, 4e9, nil, []float64{1, 2}, map[string]int32{"a": 3}}),
			"2026-01-23T14:00:00 single=21.1 price=-12.50 count=4000000000 phase.0=1 phase.1=2 extra.a=3"},
		"INT96":      {parquetOf(t, spark{deprecated.Int96{1e9, 0, 2461064}, true}), "2026-01-23T00:00:01 on=true"},
		"segment":    {own, ownRows},
		"compressed": {gzipped(own), ownRows},
		"LZ4":        {parquetOf(t, lz4{1}), "LZ4 compression is not supported"},
		"truncated":  {own[:len(own)-9], "error: standard input: damaged"},
	} {
		if got := exported(t, "time-zone=+01:00", c.file); !strings.Contains(got, c.want) {
			t.Errorf("%s: got\n%s\nwant %s", name, got, c.want)
		}
	}
}

func TestColumnsOfALargeDocumentAreNotHeldInMemory(t *testing.T) {
	const n = 30_000
	list := func(format string) string {
		cells := make([]string, n)
		for i := range cells {
			cells[i] = fmt.Sprintf(format, i, 1767225600+i)
		}
		return strings.Join(cells, ",")
	}
	value := "%[1]d." + strings.Repeat("0", headBytes/n) // the first column fills the head
	for name, text := range map[string]string{
		"lists":  `{"hourly":{"a":[` + list(value) + `],"time":[` + list("%[2]d") + `]}}`,
		"pandas": `{"a":{` + list(`"%[2]d000":`+value) + `}}`,
	} {
		t.Run(name, func(t *testing.T) {
			f, err := Open(Options{Path: "-", Stdin: strings.NewReader(text), Format: Format{DeviceID: "d"}})
			if err != nil {
				t.Fatal(err)
			}
			defer f.Close()
			rows, err := f.Rows()
			if err != nil {
				t.Fatal(err)
			}
			defer rows.Close()
			var row Row
			for i := range int64(n) {
				if err := rows.Next(&row); err != nil || row.Time != (1767225600+i)*second || len(row.Values) != 1 || row.Values[0].Float() != float64(i) {
					t.Fatalf("row %d: %+v, %v", i, row, err)
				}
			}
			if held := len(rows.r.rs.(*document).columnar.buf); held > spillBytes {
				t.Errorf("%d bytes are in memory", held)
			}
		})
	}
}

func TestContentDecidesTheKind(t *testing.T) {
	for name, text := range map[string]string{
		"array.ndjson": "[\n{\"time\":1769180400,\n\"v\":1}\n]\n",
		"dump.gz":      gzipped("v value=1 1769180400000\n"),
		"light.csv":    "PAR1,time,v\n,1769180400,1\n",
	} {
		path := filepath.Join(t.TempDir(), name)
		if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
		f, err := Open(Options{Path: path, Format: Format{DeviceID: "d"}})
		if err != nil {
			t.Fatal(err)
		}
		if got, err := walk(f, true); err != nil || !strings.HasSuffix(got, " 2026-01-23T15:00:00 v=1;") {
			t.Errorf("%s: got %q, %v", name, got, err)
		}
		f.Close()
	}
}
