package importer

import (
	"time"

	"github.com/sluice-iot/sluice/internal/features/importer/datafile"
	"github.com/sluice-iot/sluice/telemetry"
)

// Contents describes the readings that one run has read.
type Contents struct {
	Earliest, Latest time.Time // zero if no reading has a time
	NotGood          int64     // readings that are bad, stale or uncertain
	Missing          int64     // cells such as NaN that are sent as null
}

func (c *Contents) addTime(us int64) {
	t := time.UnixMicro(us).UTC()
	if c.Earliest.IsZero() || t.Before(c.Earliest) {
		c.Earliest = t
	}
	if t.After(c.Latest) {
		c.Latest = t
	}
}

func (c *Contents) addRow(r *datafile.Row) {
	if r.Timed {
		c.addTime(r.Time)
	}
	for i := range r.Marked {
		if r.Marked[i].Status != telemetry.StatusGood {
			c.NotGood++
		}
	}
}

func (c *Contents) addMessage(m *telemetry.Message) {
	if !m.NoTime {
		c.addTime(m.Time)
	}
	for _, r := range m.Marked {
		if telemetry.ParseKey(r.Sensor).Status != telemetry.StatusGood {
			c.NotGood++
		}
	}
}
