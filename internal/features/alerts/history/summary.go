package history

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/sluice-iot/sluice/anomaly"
	"github.com/sluice-iot/sluice/api/v1/alertapi"
	"github.com/sluice-iot/sluice/store/alertquery"
	"github.com/sluice-iot/sluice/telemetry"
)

type counter struct {
	alertapi.AlertSummary
	devices map[string]bool
}

func newCounter() *counter {
	return &counter{alertapi.AlertSummary{Grades: map[string]int{}, Rules: map[string]int{}}, map[string]bool{}}
}

func (c *counter) count(a *telemetry.Anomaly) {
	c.Open++
	c.Grades[anomaly.Grade(a.Severity)]++
	c.devices[a.Device] = true
	c.Devices = len(c.devices)
	if a.AckedBy != "" {
		c.Acknowledged++
	}
	if a.Rule != "" {
		c.Rules[a.Rule]++
	}
}

// merge adds the encoded summary of a shard.
func (c *counter) merge(frame []byte) error {
	var part alertapi.AlertSummary
	if err := json.Unmarshal(frame, &part); err != nil {
		return fmt.Errorf("decode alert summary: %w", err)
	}
	c.Open += part.Open
	c.Devices += part.Devices
	c.Acknowledged += part.Acknowledged
	for grade, n := range part.Grades {
		c.Grades[grade] += n
	}
	for rule, n := range part.Rules {
		c.Rules[rule] += n
	}
	return nil
}

// Summary counts the open alerts that match a query.
func (s *Service) Summary(ctx context.Context, q alertquery.Query) (alertapi.AlertSummary, error) {
	q.Open = new(true)
	counts := newCounter()
	err := s.withLayout(ctx, func(l Layout) error {
		return s.ask(ctx, opSummary, &q, l.listing(&q), func(_ telemetry.ShardID, frame []byte) error { return counts.merge(frame) })
	})
	return counts.AlertSummary, err
}
