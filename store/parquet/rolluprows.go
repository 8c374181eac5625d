package parquet

import (
	"math"
	"strings"

	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/store/scan"
	"github.com/sluice-iot/sluice/telemetry"
)

// The scores of the rows that describe the times of a piece, see FORMAT.md.
const (
	scoreSteps  = 1 << 24 // a float32 holds 24 bits exactly
	gapUnit     = 1000    // microseconds
	flagRising  = 1
	flagBinary  = 2
	countFactor = 4
)

// timingScores returns the scores of the rows with the suffixes RollupSpan and RollupMean.
func timingScores(r *store.Rollup) (span, mean float32) {
	flags := min(r.Timing.Count, scoreSteps/countFactor-1) * countFactor
	if r.Timing.Rising {
		flags |= flagRising
	}
	if r.Timing.Binary {
		flags |= flagBinary
	}
	return float32((r.Timing.Gap+gapUnit-1)/gapUnit) / scoreSteps, float32(flags) / scoreSteps
}

// rollupPart converts a row of a rollup in the embedded store.
func rollupPart(p *store.Point) scan.Summary {
	score := int64(p.Score * scoreSteps)
	s := scan.Summary{
		Count: 1, Min: p.Value, Max: p.Value, Sum: p.Value,
		First: p.Value, FirstTime: p.Time, Last: p.Value, LastTime: p.Time,
		Rollup: true, Coverage: uint64(store.CoverageOf(p.Time)),
	}
	switch strings.TrimPrefix(p.Sensor, telemetry.SensorOf(p.Sensor)) {
	case telemetry.RollupValue:
		return s
	case telemetry.RollupCount:
		return scan.Remainder(p.Time, uint64(p.Value), 0, uint64(store.CoverageOfScores(p.Score, 0)))
	case telemetry.RollupSum:
		if p.Score == 0 { // without a fingerprint, any time matches
			return scan.Remainder(p.Time, 0, p.Value, math.MaxUint64)
		}
		return scan.Remainder(p.Time, 0, p.Value, uint64(store.CoverageOfScores(0, p.Score)))
	case telemetry.RollupSpan:
		return scan.TimingPart(p.Time, scan.Timing{Length: int64(p.Value), Gap: score * gapUnit})
	case telemetry.RollupMean:
		t := scan.Timing{Count: uint64(score / countFactor), Mean: p.Value, Rising: score&flagRising != 0, Binary: score&flagBinary != 0}
		return scan.TimingPart(p.Time, t)
	}
	t := scan.Timing{Count: 2, Length: int64(p.Value), Gap: score * gapUnit, Mean: 1} // the number of marked readings is not kept
	return scan.Summary{
		Count: t.Count, Min: 1, Max: 1, First: 1, Last: 1, FirstTime: p.Time, LastTime: p.Time + t.Length,
		Rollup: true, Coverage: s.Coverage, Detail: &scan.Detail{Timing: t},
	}
}

// rollupPieces divides a rollup that was assembled from rows, as a database stores it.
func rollupPieces(r *store.Rollup, parts []scan.Summary) (list []*store.Rollup) {
	for _, s := range scan.JoinPieces(parts) {
		piece := &store.Rollup{Device: r.Device, Received: r.Received, Coverage: r.Coverage, Timing: s.Timing()}
		piece.Bucket = store.Bucket{
			Start: r.Start, Sensor: r.Sensor, Count: s.Count, Min: s.Min, Max: s.Max, Sum: s.Sum,
			First: s.First, FirstTime: s.FirstTime, Last: s.Last, LastTime: s.LastTime,
		}
		list = append(list, piece)
	}
	return list
}
