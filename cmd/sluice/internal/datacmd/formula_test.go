package datacmd

import (
	"testing"

	"github.com/sluice-iot/sluice/api"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/view"
)

func TestFormulasStayTextInCSV(t *testing.T) {
	got := printed(t, "csv", "readings", view.ReadingColumns, api.Reading{Sensor: "=1+1", Value: -2}) +
		printed(t, "csv", "buckets", (&QueryCmd{}).bucketColumns(nil), api.Bucket{Sensor: "@x"})
	want := "time,sensor,value,score,quality\n1970-01-01T00:00:00.000000Z,'=1+1,-2,0,0\ntime,sensor\n1970-01-01T00:00:00.000000Z,'@x\n"
	if got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
