package datacmd

import (
	"testing"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/view"
)

func TestFormulasStayTextInCSV(t *testing.T) {
	got := printed(t, "csv", "readings", view.ReadingColumns, v1.Reading{Sensor: "=1+1", Value: -2}) +
		printed(t, "csv", "buckets", (&QueryCmd{}).bucketColumns(nil), v1.Bucket{Sensor: "@x"})
	want := "time,sensor,value,score,quality\n1970-01-01T00:00:00.000000Z,'=1+1,-2,0,0\ntime,sensor\n1970-01-01T00:00:00.000000Z,'@x\n"
	if got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
