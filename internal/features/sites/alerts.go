package sites

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/sluice-iot/sluice/broker"
	"github.com/sluice-iot/sluice/internal/protocol/edgeproto"
	"github.com/sluice-iot/sluice/internal/protocol/fence"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	connAlertsMax = 128 // that wait for their commit
	alertLanes    = 64
	alertTimeout  = 30 * time.Second
)

// serveAlert lets the alerts of different devices share commits, because an outage can leave hundreds ahead of the
// backlog. Those of one device stay in order, and an inventory runs alone.
func (s *Service) serveAlert(ctx context.Context, c *Conn, r *broker.Request) error {
	var a edgeproto.Alert
	if err := json.Unmarshal(r.Payload, &a); err != nil {
		return &broker.Refusal{Code: codeMalformed, Reason: "invalid alert: " + err.Error()}
	}
	if !a.Inventory && !c.Writes(a.Anomaly.Device) {
		if a.Anomaly.Closed != 0 { // no loss: the cluster closes the alerts of a device that has left the site
			return nil
		}
		return &broker.Refusal{Code: codeNotAuthorized, Reason: c.foreign(a.Anomaly.Device)}
	}
	weight := int64(1)
	if a.Inventory {
		weight = connAlertsMax
	}
	if err := c.alerts.Acquire(ctx, weight); err != nil {
		return fmt.Errorf("wait for earlier alerts: %w", err)
	}
	lane := &c.latestAlerts[telemetry.ShardOf(a.Anomaly.Device, alertLanes)]
	previous, stored, done := *lane, make(chan struct{}), r.Defer()
	*lane = stored
	go func() {
		defer c.alerts.Release(weight)
		defer close(stored)
		if previous != nil {
			<-previous
		}
		done(s.storeAlert(fence.Detach(ctx), c, r, &a))
	}()
	return nil
}

func (s *Service) storeAlert(ctx context.Context, c *Conn, r *broker.Request, a *edgeproto.Alert) error {
	if c.alertFailed.Load() { // this one would overtake the retry
		return broker.ErrOutcomeUnknown
	}
	ctx, cancel := context.WithTimeout(ctx, alertTimeout)
	defer cancel()
	err := s.deps.Alert(ctx, c.site, a)
	if errors.Is(err, device.ErrInvalid) {
		return &broker.Refusal{Code: codeRefused, Reason: err.Error()}
	} else if err != nil {
		c.alertFailed.Store(true)
		retryLater(r, err)
	}
	return err
}
