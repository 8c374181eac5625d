package importer

import (
	"github.com/sluice-iot/sluice/internal/features/importer/datafile"
	"github.com/sluice-iot/sluice/telemetry"
)

// appendRounded appends a reason for each integer of a row that loses digits.
func appendRounded(bad []string, r *datafile.Row) []string {
	for i := range r.Values {
		if reason := telemetry.RoundedInteger(r.Values[i].Sensor, r.Values[i].Text); reason != "" {
			bad = append(bad, reason)
		}
	}
	return bad
}
