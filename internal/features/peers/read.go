package peers

import (
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/sluice-iot/sluice/anomaly/peers"
	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/shard/query/aggregate"
)

func now() int64 { return clock.Micros(time.Now()) }

// request selects the cells of some steps, both inclusive.
type request struct {
	aggregate.Selection
	sensors  []string
	from, to int64
}

// read visits the cells, and returns a warning about omitted devices or "".
func (s *Service) read(ctx context.Context, subject *peers.Subject, r request, visit func(device, sensor string, step int64, c peers.Cell)) (warning string, err error) {
	q := aggregate.Query{
		Selection: r.Selection, Sensors: slices.Compact(slices.Sorted(slices.Values(r.sensors))),
		From: r.from * subject.Step, To: (r.to + 1) * subject.Step, Step: subject.Step, Limit: pageRows,
	}
	q.Now = now()
	q.Declared = s.Sensors.For(q.Sensors)
	funcs := "avg,min,max"
	if subject.Counter {
		funcs = "increase"
	}
	if q.Funcs, err = aggregate.ParseFuncs(funcs); err != nil {
		return "", err
	}
	for {
		page, err := s.readPage(ctx, q)
		if err != nil {
			return "", fmt.Errorf("read the means: %w", err)
		}
		for _, row := range page.Rows {
			if c := cellOf(subject, row.Values); !math.IsNaN(c.Mean) {
				visit(row.Owner, row.Sensor, subject.StepOf(row.Start), c)
			}
		}
		if len(page.Warnings) > 0 {
			warning = page.Warnings[0]
		}
		if !page.More {
			return warning, nil
		}
		q.After = &page.Rows[len(page.Rows)-1].Position
	}
}

func cellOf(subject *peers.Subject, values []float64) peers.Cell {
	if subject.Counter {
		rate := subject.PerHour(values[0])
		return peers.Cell{Mean: rate, Min: rate, Max: rate}
	}
	return peers.Cell{Mean: values[0], Min: values[1], Max: values[2]}
}

func (s *Service) readPage(ctx context.Context, q aggregate.Query) (aggregate.Page, error) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	allowance := s.memory.Open()
	defer allowance.Close()
	return aggregate.Run(ctx, s.Shards, q, allowance)
}

// sample stands for a group where its history is needed, so that the cost does not depend on its size.
type sample struct {
	Subject peers.Subject
	IDs     []string // ascending
	Devices int      // in the group
}

const sampleSize = 21

// history reads the steps of a sample in which most of it has reported.
func (s *Service) history(ctx context.Context, of *sample, from, to int64) (*peers.History, error) {
	h, cells := &peers.History{Subject: of.Subject, Devices: of.Devices}, map[int64][]peers.Cell{}
	r := request{aggregate.Selection{IDs: of.IDs}, []string{of.Subject.Sensor}, from, to}
	_, err := s.read(ctx, &of.Subject, r, func(_, _ string, step int64, c peers.Cell) { cells[step] = append(cells[step], c) })
	for step, list := range cells {
		if 2*len(list) >= len(of.IDs) {
			h.Add(step, list)
		}
	}
	return h, err
}
