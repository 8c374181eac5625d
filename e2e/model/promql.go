package model

import (
	"context"
	"fmt"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
)

// checkPromQL requires that PromQL sees the readings of the readings API, which the caller compares with the model. It skips
// devices without a series: a rollback can remove one from the registry while a database keeps its rows.
func (r *run) checkPromQL(ctx context.Context, cl *client.Client) error {
	if !r.hasMarks() {
		return nil
	}
	result, err := cl.PromQL(ctx, client.PromQLQuery{Expr: "count_over_time(v[2y])", At: time.Now().AddDate(1, 0, 0)})
	if err != nil {
		return fmt.Errorf("evaluate PromQL: %w", err)
	}
	for _, s := range result.Series {
		device, millis := s.Labels["device_id"], map[int64]bool{}
		err := each(cl.Readings(ctx, client.ReadingsQuery{Device: device, Sensor: "v"}), func(x v1.Reading) { millis[int64(x.Time)/1000] = true })
		if err != nil {
			return err
		}
		if got := int(s.Points[0].Value); got != len(millis) {
			return fmt.Errorf("device %s has %d samples in PromQL, and readings in %d distinct milliseconds", device, got, len(millis))
		}
	}
	return nil
}
