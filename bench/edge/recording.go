package main

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/sluice-iot/sluice/internal/features/importer/datafile"
)

// rowsMax limits the part of a file that is replayed.
const rowsMax = 100_000

type row struct {
	micros int64
	values map[string]float64
	json   []byte // the values, each after a comma
}

type recording struct {
	rows     []row
	interval time.Duration // the median between two rows
}

func newRecording(rows []row) *recording {
	steps := make([]int64, len(rows)-1)
	for i := range steps {
		steps[i] = rows[i+1].micros - rows[i].micros
	}
	slices.Sort(steps)
	return &recording{rows: rows, interval: max(time.Duration(steps[len(steps)/2])*time.Microsecond, time.Millisecond)}
}

// step returns the time before row i in intervals. It keeps the jitter of the recording, but closes its gaps.
func (r *recording) step(i int) float64 {
	step := float64(r.rows[i].micros-r.rows[max(i-1, 0)].micros) / float64(r.interval.Microseconds())
	if step < 0.5 || step > 1.5 {
		return 1
	}
	return step
}

// readRecording reads the numbers in a file of any format that `sluice import` detects.
func readRecording(path string) (*recording, error) {
	f, err := datafile.Open(datafile.Options{Path: path, Flatten: true, Format: datafile.Format{DeviceID: "recording"}})
	if err != nil {
		return nil, err
	}
	defer f.Close()
	var rows []row
	reader, err := f.Rows()
	for in := new(datafile.Row); err == nil && len(rows) < rowsMax; {
		if err = reader.Next(in); err != nil || in.Blank || in.Err != nil || len(in.Values) == 0 {
			continue
		}
		r := row{micros: in.Time, values: map[string]float64{}}
		for _, v := range in.Values {
			r.values[v.Sensor], r.json = v.Float(), fmt.Appendf(r.json, ",%s%s", v.Key, v.Text)
		}
		rows = append(rows, r)
	}
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	if len(rows) < 4 {
		return nil, fmt.Errorf("%s has %d rows with numbers, but at least 4 are needed", path, len(rows))
	}
	return newRecording(rows), nil
}
