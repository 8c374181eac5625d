package history

import (
	"context"
	"slices"

	"github.com/sluice-iot/sluice/shard/device/anomalies"
	"github.com/sluice-iot/sluice/store/alertquery"
)

// ackPage bounds the log entries of an acknowledgement.
const ackPage = 5000

// Acknowledge marks the listed alerts that match a query, or withdraws the mark if user is empty. It returns their number,
// and the IDs of the query that are not listed. After an error some alerts may be marked; a retry is harmless.
func (s *Service) Acknowledge(ctx context.Context, q alertquery.Query, user string) (count int, unknown []string, err error) {
	found := map[string]bool{}
	for q.Limit = ackPage; ; {
		page, err := s.list(ctx, q, false)
		if err != nil {
			return 0, nil, err
		}
		outcomes, err := s.Cluster.AcknowledgeAll(ctx, page.Alerts, user)
		if err != nil {
			return 0, nil, err
		}
		for i, outcome := range outcomes {
			if outcome != anomalies.FindingUnknown {
				found[page.Alerts[i].ID] = true
			}
		}
		if len(page.Alerts) < q.Limit {
			return len(found), slices.DeleteFunc(slices.Clone(q.IDs), func(id string) bool { return found[id] }), nil
		}
		q.After = new(alertquery.PositionOf(&page.Alerts[q.Limit-1]))
	}
}
