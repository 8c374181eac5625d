package query

import (
	"strings"
	"testing"

	"github.com/sluice-iot/sluice/shard/query/aggregate"
	"github.com/sluice-iot/sluice/store"
)

// TestFormulasStayTextInCSV names a sensor as somebody may who can publish and wants a spreadsheet to run it.
func TestFormulasStayTextInCSV(t *testing.T) {
	var rows, buckets strings.Builder
	count, _ := aggregate.ParseFuncs("count")
	for sensor, want := range map[string]string{"=1+1": "'=1+1", "@x": "'@x", `=HYPERLINK("u","t")`: `"'=HYPERLINK(""u"",""t"")"`, "temperature": "temperature"} {
		rows.Reset()
		buckets.Reset()
		if err := writeCSV(&rows, []store.Point{{Sensor: sensor, Value: -1.5}}, 0); err != nil {
			t.Fatal(err)
		}
		out := newBucketWriter(&buckets, true, nil, count)
		out.row("", 0, sensor, []float64{2})
		if err := out.finish(nil, nil, ""); err != nil {
			t.Fatal(err)
		}
		if got, want := rows.String(), csvHeader+"1970-01-01T00:00:00.000000Z,"+want+",-1.5,0,0\n"; got != want {
			t.Errorf("readings of %s: got %q, want %q", sensor, got, want)
		}
		if got, want := buckets.String(), "time,sensor,count\n1970-01-01T00:00:00.000000Z,"+want+",2\n"; got != want {
			t.Errorf("buckets of %s: got %q, want %q", sensor, got, want)
		}
	}
}
