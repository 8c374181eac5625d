package importreport

import (
	"fmt"
	"io"
	"time"

	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
	"github.com/sluice-iot/sluice/internal/features/importer"
)

// NotVerified qualifies the counts of a run with --broker or --no-verify.
const NotVerified = "not compared with the store, so the counts may include duplicates and rows that a database rejects"

// Outcomes lists the outcomes of readings in one line.
func Outcomes(v importer.Verification) string {
	text := fmt.Sprintf("%s stored, %s already present", output.Count(v.Stored), output.Count(v.Present))
	if v.Found > 0 {
		text = output.Count(v.Found+v.Stored+v.Present) + " stored or already present"
	}
	for _, part := range []struct {
		count int64
		label string
	}{
		{v.Rejected, "quarantined or refused"},
		{v.Expired, "absent and old enough to be expired or rolled up"},
		{v.Missing, "missing"},
		{v.Skipped, "acknowledged but not looked up"},
	} {
		if part.count > 0 {
			text += ", " + output.Count(part.count) + " " + part.label
		}
	}
	return text
}

// Missing returns the error for readings that were acknowledged but are not in the store.
func Missing(count int64) error {
	return fmt.Errorf("%s readings were acknowledged but are not in the store: either the database rejected them (see sluice deadletter list), "+
		"or the store lost them earlier and they were discarded as duplicates (see \"Missing readings\" in docs/guides/import.md)", output.Count(count))
}

// PrintGaps lists the devices and times of missing readings.
func PrintGaps(w io.Writer, gaps []importer.Gap) {
	for _, gap := range gaps {
		fmt.Fprintf(w, "device %s lacks %s readings from %s to %s\n",
			gap.Device, output.Count(gap.Readings), gap.Earliest.Format(time.RFC3339Nano), gap.Latest.Format(time.RFC3339Nano))
	}
}
