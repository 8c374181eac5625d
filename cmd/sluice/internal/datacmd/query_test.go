package datacmd

import (
	"strings"
	"testing"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/clitest"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/flagvalue"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/listing"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/view"
	"github.com/sluice-iot/sluice/telemetry"
)

func TestDatesAreThoseOfTheTimeZone(t *testing.T) {
	c := QueryCmd{Device: []string{"d"}, Step: "1d", TZ: "Europe/Berlin"}
	if _, err := c.question(); err != nil {
		t.Fatal(err)
	}
	for s, want := range map[string]string{"2026-03-29": "2026-03-28T23:00:00Z", "2026-03-30T05:06": "2026-03-30T03:06:00Z", "2026-03-30T05:06:00Z": "2026-03-30T05:06:00Z", "1700000000": "2023-11-14T22:13:20Z"} {
		if got, err := flagvalue.TimeIn("from", s, time.Now(), c.zone); err != nil || got.UTC().Format(time.RFC3339) != want {
			t.Errorf("%s is %v, %v, want %s", s, got, err, want)
		}
	}
}

func TestReadingsInAllForms(t *testing.T) {
	at := func(s string) v1.Time {
		v, err := v1.ParseTime(s)
		if err != nil {
			t.Fatal(err)
		}
		return v
	}
	readings := []v1.Reading{
		{Time: at("2026-01-23T15:24:46.123456Z"), Sensor: "temperature", Value: 21.52, Score: 0.13},
		{Time: at("2026-01-23T15:24:46.123456Z"), Sensor: "door, left", Value: 1, Quality: telemetry.QualityBool | telemetry.QualityWarmup},
		{Time: at("2026-01-23T15:24:47Z"), Sensor: "temperature", Value: 1e300, Score: 0.999, Quality: telemetry.QualityReceiptTime | telemetry.QualityFuture},
		{Time: at("2026-01-23T15:24:47Z"), Sensor: "charge", Value: -1.6e-19},
	}
	for _, format := range []string{"table", "csv", "json"} {
		clitest.Golden(t, "readings-"+format, printed(t, format, "readings", view.ReadingColumns, readings...))
		clitest.Golden(t, "readings-none-"+format, printed(t, format, "readings", view.ReadingColumns))
	}
}

// printed is what a list looks like.
func printed[T any](t *testing.T, format, name string, columns []listing.Column[T], list ...T) string {
	t.Helper()
	var b strings.Builder
	item, end := listing.Printer(&b, format, name, columns)
	for i := range list {
		if err := item(&list[i]); err != nil {
			t.Fatal(err)
		}
	}
	if err := end(); err != nil {
		t.Fatal(err)
	}
	return b.String()
}
