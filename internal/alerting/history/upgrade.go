package history

import (
	"context"
	"errors"
	"fmt"

	"golang.org/x/sync/errgroup"

	"github.com/sluice-iot/sluice/device"
	"github.com/sluice-iot/sluice/device/anomalies"
	"github.com/sluice-iot/sluice/internal/lib/apitype"
	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/internal/storage/alertquery"
	"github.com/sluice-iot/sluice/telemetry"
)

// This file serves clusters that are being upgraded from e31e947.

// oldPage is the number of alerts that each shard returns at a time.
const oldPage = 2000

func (s *Service) listOldShards(ctx context.Context, q alertquery.Query) (result Result, err error) {
	page, count := alertquery.NewPage(q), 0
	err = s.eachOfOldShards(ctx, &q, func(a *telemetry.Anomaly) bool {
		page.Add(a)
		count++
		return q.BySeverity || count < q.Limit
	})
	if result.Alerts = page.Alerts(); q.NeedsStore() {
		result.Warning = "older closed alerts are missing until all nodes run this release"
	}
	return result, err
}

// eachOfOldShards visits the listed alerts that match, newest first.
func (s *Service) eachOfOldShards(ctx context.Context, q *alertquery.Query, visit func(*telemetry.Anomaly) bool) error {
	if len(q.Attributes) > 0 || q.Group != "" {
		return &apitype.UnavailableError{Reason: "alerts can be filtered by attribute or group once all nodes run this release"}
	}
	f := anomalies.Filter{Device: q.Device, Source: q.Source, Open: q.Open, From: q.OpenedFrom, To: q.OpenedTo, Limit: oldPage}
	if len(q.IDs) == 1 {
		f.ID = q.IDs[0]
	}
	if q.After != nil && !q.BySeverity {
		f.AfterTime, f.AfterID = q.After.Opened, q.After.ID
	}
	for {
		list, err := s.Cluster.Anomalies(ctx, f)
		for i := range list {
			a := list[i].Typed()
			if f.AfterTime, f.AfterID = a.Opened, a.ID; q.Matches(&a, nil) && !visit(&a) {
				return nil
			}
		}
		if err != nil || len(list) < f.Limit {
			return err
		}
	}
}

func (s *Service) acknowledgeSingly(ctx context.Context, list []telemetry.Anomaly, user string) ([]anomalies.Outcome, error) {
	if err := feature.Require(s.Level(), feature.Analytics, "acknowledgements"); err != nil {
		return nil, fmt.Errorf("%w: %w", apitype.ErrConflict, err)
	}
	outcomes := make([]anomalies.Outcome, len(list))
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(callsAtOnce)
	for i := range list {
		group.Go(func() error {
			err := s.Cluster.Acknowledge(ctx, list[i].ID, user)
			if errors.Is(err, device.ErrNotFound) {
				outcomes[i], err = anomalies.FindingUnknown, nil
			}
			return err
		})
	}
	return outcomes, group.Wait()
}
