package usage

import (
	"errors"
	"time"

	"github.com/sluice-iot/sluice/bench"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
)

// Usage is the cost of an operation.
type Usage struct {
	Elapsed  time.Duration
	CPU      time.Duration // sum of all nodes
	Resident Peak
}

// Peak describes the memory of the node with the largest figure, in bytes.
type Peak struct {
	Total int64
	Extra int64 // above the node's level before the operation
}

// Measure runs an operation. The usage is valid even if the operation fails.
func Measure(nodes []*devcluster.Node, operation func() error) (u Usage, err error) {
	before, err := cpu(nodes)
	if err != nil {
		return u, err
	}
	began := time.Now()
	u.Resident, err = Watch(nodes, 20*time.Millisecond, (*devcluster.Node).Memory, operation)
	u.Elapsed = time.Since(began)
	after, cpuErr := cpu(nodes)
	u.CPU = max(0, after-before)
	return u, errors.Join(err, cpuErr)
}

func cpu(nodes []*devcluster.Node) (sum time.Duration, err error) {
	for _, n := range nodes {
		used, err := bench.CPUOf(n.PID)
		if err != nil {
			return 0, err
		}
		sum += used
	}
	return sum, nil
}

// Watch reads a gauge of each node before, during and after an operation.
func Watch(nodes []*devcluster.Node, period time.Duration, gauge func(*devcluster.Node) (int64, error), operation func() error) (peak Peak, err error) {
	before := make([]int64, len(nodes))
	for i, n := range nodes {
		if before[i], err = gauge(n); err != nil {
			return peak, err
		}
	}
	done := make(chan error, 1)
	go func() { done <- operation() }()
	var gaugeErr error
	for running := true; running; {
		select {
		case err = <-done:
			running = false
		case <-time.After(period):
		}
		for i, n := range nodes {
			level, err := gauge(n)
			if err != nil {
				gaugeErr = err
			}
			peak.Total = max(peak.Total, level)
			peak.Extra = max(peak.Extra, level-before[i])
		}
	}
	return peak, errors.Join(err, gaugeErr)
}
