package importer

import (
	"testing"
	"time"

	"github.com/sluice-iot/sluice/internal/features/importer/datafile"
)

func TestReadingsOlderThanTheRetentionAreCounted(t *testing.T) {
	for name, text := range map[string]string{
		"m.csv": "time,dev,a,b\n2026-01-01T00:00:00Z,m1,1,2\n2026-03-01T00:00:00Z,m1,3,4\n",
		"m.ndjson": `{"device_id":"m1","timestamp":"2026-01-01T00:00:00Z","sensors":{"a":1,"b":2}}` + "\n" +
			`{"device_id":"m1","sensors":{"a":3,"b":4}}` + "\n",
	} {
		t.Run(name, func(t *testing.T) {
			sum, err := do(t, t.Context(), Config{
				Input:   datafile.Options{Path: file(t, name, text), Format: datafile.Format{Device: "dev"}},
				Brokers: []string{startBroker(t, newSink()).Addr().String()}, ExpiredBefore: time.Date(2026, 2, 1, 0, 0, 0, 0, time.UTC),
			})
			if err != nil || sum.Readings != 4 || sum.Expired != 2 {
				t.Errorf("got %+v, %v; want 2 of 4 readings expired", sum, err)
			}
		})
	}
}
