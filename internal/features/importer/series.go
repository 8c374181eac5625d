package importer

import (
	"context"
	"fmt"
	"strings"

	"github.com/sluice-iot/sluice/internal/features/importer/datafile"
)

// SeriesLookup returns the series of a device, each with the time of its latest reading in microseconds. It returns none for
// an unknown device.
type SeriesLookup func(ctx context.Context, device string) (map[string]int64, error)

// existingSeries continues the series that releases before 1.0 created from typed value columns, such as level.dbl_v.
// It looks each device up once, before any of its rows is sent.
type existingSeries struct {
	lookUp   func(device string) (map[string]int64, error)
	columns  []string
	byColumn map[string]map[string]bool // by device and sensor
	err      error                      // of a lookup; it ends the import
}

// newExistingSeries returns nil if the names do not depend on the cluster.
func newExistingSeries(ctx context.Context, lookUp SeriesLookup, format *datafile.Format) *existingSeries {
	columns := format.TypedColumns()
	if lookUp == nil || columns == nil {
		return nil
	}
	return &existingSeries{
		lookUp:   func(device string) (map[string]int64, error) { return lookUp(ctx, device) },
		columns:  columns,
		byColumn: map[string]map[string]bool{},
	}
}

// continueIn makes a maker use the existing series.
func (s *existingSeries) continueIn(m *maker) {
	if s != nil {
		m.existing = s
		m.rows.NameByColumn(s.namedByColumn)
	}
}

func (s *existingSeries) namedByColumn(device, sensor string) bool {
	sensors, known := s.byColumn[device]
	if !known && s.err == nil {
		series, err := s.lookUp(device)
		if err != nil {
			s.err = fmt.Errorf("look up the series of device %s: %w", device, err)
		}
		sensors = s.sensorsByColumn(series)
		s.byColumn[device] = sensors
	}
	return sensors[sensor]
}

// sensorsByColumn returns the sensors whose latest reading is in a series that is named after a column.
func (s *existingSeries) sensorsByColumn(series map[string]int64) map[string]bool {
	sensors := map[string]bool{}
	for name, latest := range series {
		for _, column := range s.columns {
			sensor, found := strings.CutSuffix(name, "."+column)
			if plain, exists := series[sensor]; found && (!exists || plain < latest) {
				sensors[sensor] = true
			}
		}
	}
	return sensors
}
