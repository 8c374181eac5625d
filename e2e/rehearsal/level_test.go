package rehearsal

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/bench/report"
)

// samplesMin is the least number of samples that a period is judged by.
const samplesMin = 5

// history is the samples of a run. Its last fault had ended at quiet.
type history struct {
	samples    []sample
	quiet, end time.Time
}

func (h *history) middle() time.Time { return h.quiet.Add(h.end.Sub(h.quiet) / 2) }

// quantile returns NaN, which fails every comparison, if the period has too few samples.
func (h *history) quantile(node int, metric string, from, to time.Time, q float64) float64 {
	var values []float64
	for _, s := range h.samples {
		if v := s.value(node, metric); v > 0 && !s.at.Before(from) && s.at.Before(to) {
			values = append(values, v)
		}
	}
	if len(values) < samplesMin {
		return math.NaN()
	}
	slices.Sort(values)
	return values[int(q*float64(len(values)-1))]
}

// eachNode fails if a figure exceeds its limit on any node.
func eachNode(unit float64, measure func(node int) (figure, limit float64)) (string, error) {
	var parts []string
	passed := true
	for node := range 3 {
		figure, limit := measure(node)
		passed = passed && figure <= limit
		parts = append(parts, fmt.Sprintf("n%d %s (limit %s)", node, report.Number(figure/unit), report.Number(limit/unit)))
	}
	if !passed {
		return "", errors.New(strings.Join(parts, ", "))
	}
	return strings.Join(parts, ", "), nil
}

// level compares the halves of the quiet period. Their lower quartiles follow a leak, but not queries and flushes.
func (h *history) level(metric string, unit, slack float64) (string, error) {
	const growthMax = 1.05
	return eachNode(unit, func(node int) (figure, limit float64) {
		before := h.quantile(node, metric, h.quiet, h.middle(), 0.25)
		return h.quantile(node, metric, h.middle(), h.end, 0.25), before*growthMax + slack*unit
	})
}

// logLevel compares peaks, because the log shrinks in steps. A log that is not truncated grows by all that is written.
func (h *history) logLevel() (string, error) {
	return eachNode(mib, func(node int) (figure, limit float64) {
		written := h.quantile(node, logWritten, h.middle(), h.end, 1) - h.quantile(node, logWritten, h.middle(), h.end, 0)
		return h.quantile(node, logSize, h.middle(), h.end, 1), h.quantile(node, logSize, time.Time{}, h.middle(), 1) + written/2
	})
}

func (h *history) withinMemory(limitMiB int) (string, error) {
	return eachNode(mib, func(node int) (figure, limit float64) {
		return h.quantile(node, resident, time.Time{}, time.Now(), 1), float64(limitMiB) * mib
	})
}
