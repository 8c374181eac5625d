package trained

import (
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/sluice-iot/sluice/anomaly/baseline"
)

// Recording is a detector's result on a real recording with several sensors.
type Recording struct {
	Detector string `json:"detector"`
	Name     string `json:"name"`

	// The detector is trained on the first half and scores the Rows of the second.
	Rows        int `json:"rows"`
	FalseAlerts int `json:"false_alerts"`
	FalseRows   int `json:"false_rows"`

	// For each injected fault it is trained on all earlier rows. A fault is found in the first row that is abnormal with
	// the fault and normal without it.
	Faults     int `json:"faults"`
	Found      int `json:"found"`
	NamedFirst int `json:"named_first"` // the faulty sensor has the greatest share in that row
	Named      int `json:"named"`       // it is among the contributions
}

// runRecordings scores the files healthy/NAME. A file faults/NAME.KIND.ROW replaces one column of it from row ROW on.
func runRecordings(ctx context.Context, m method, tables map[string]table) (results []Recording, err error) {
	files := slices.Sorted(maps.Keys(tables))
	for _, file := range files {
		t := tables[file]
		name, ok := strings.CutPrefix(file, "healthy/")
		if !ok || len(t.columns) < 2 || len(t.rows) < 2*baseline.RowsMin(len(t.columns)) {
			continue
		}
		half := len(t.rows) / 2
		d, err := m.train(t.columns, t.rows[:half])
		if err != nil {
			return nil, fmt.Errorf("%s: %w", file, err)
		}
		r := Recording{Detector: m.name, Name: name, Rows: len(t.rows) - half}
		r.FalseAlerts, r.FalseRows = count(d.replay(t.rows, half))
		for _, fault := range files {
			if !strings.HasPrefix(fault, "faults/"+name+".") {
				continue
			}
			onset, _ := strconv.Atoi(fault[strings.LastIndex(fault, ".")+1:])
			if err := r.inject(m, t, tables[fault], onset); err != nil {
				return nil, fmt.Errorf("%s: %w", fault, err)
			}
			if err := ctx.Err(); err != nil {
				return nil, err
			}
		}
		results = append(results, r)
	}
	return results, nil
}

func (r *Recording) inject(m method, healthy, fault table, onset int) error {
	sensor, end := fault.columns[0], onset+len(fault.rows)
	j := slices.Index(healthy.columns, sensor)
	if j < 0 || onset < baseline.RowsMin(len(healthy.columns)) || end > len(healthy.rows) {
		return fmt.Errorf("sensor %q and rows %d to %d do not fit the recording", sensor, onset, end)
	}
	d, err := m.train(healthy.columns, healthy.rows[:onset])
	if err != nil {
		return err
	}
	r.Faults++
	rows := slices.Clone(healthy.rows[:end])
	for i := onset; i < end; i++ {
		rows[i] = slices.Clone(rows[i])
		if v := fault.rows[i-onset][0]; !math.IsNaN(v) {
			rows[i][j] = v
		}
		result := d(rows[:i+1])
		if result.Score <= 1 || d(healthy.rows[:i+1]).Score > 1 {
			continue
		}
		r.Found++
		rank := slices.IndexFunc(result.Contributions, func(c baseline.Contribution) bool { return c.Sensor == sensor })
		if rank == 0 {
			r.NamedFirst++
		}
		if rank >= 0 {
			r.Named++
		}
		break
	}
	return nil
}
