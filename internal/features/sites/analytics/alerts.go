package analytics

import (
	"context"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/sluice-iot/sluice/anomaly"
	"github.com/sluice-iot/sluice/internal/lib/retry"
	"github.com/sluice-iot/sluice/internal/protocol/edgeproto"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/anomalies"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	sweepInterval = 10 * time.Second
	sweepTimeout  = time.Minute
	// detailBytesMax allows for eight sensors with the longest names.
	detailBytesMax = 4096
	// timeEnd is the year 10000, which RFC 3339 cannot express.
	timeEnd = 253_402_300_800 * 1_000_000
)

var validID = regexp.MustCompile(`^(edge-r?|model\.[A-Za-z][A-Za-z0-9_-]{0,47}:)[0-9a-f]{24}(-p)?$`)

// Alert stores an alert about one of a site's devices, or applies an inventory. Repeating it is harmless. An error that wraps
// device.ErrInvalid is final.
func (s *Service) Alert(ctx context.Context, site string, alert *edgeproto.Alert) error {
	a := alert.Anomaly
	a.Kind, a.Rule, a.Backlog, a.Compared = "", "", false, false // the shard derives them from the validated fields
	if alert.Inventory {
		open, err := s.open(ctx, site)
		if err != nil {
			return err
		}
		return s.abandon(ctx, open, func(x anomalies.EdgeAlert) bool { // a repeated inventory knows nothing of later alerts
			return x.Received >= a.Opened || slices.Contains(alert.Open, x.ID) || slices.Contains(alert.Open, x.Alias)
		})
	}
	if field := invalidField(&a); field != "" {
		return fmt.Errorf("%w: alert %.100q has an invalid %s", device.ErrInvalid, a.ID, field)
	}
	if a.Wave = ""; alert.Past && !a.Past() {
		a.ID += anomalies.PastSuffix
	}
	if alert.Announced {
		return s.deps.Shards.CallDevice(ctx, a.Device, anomalies.ResumeEdge(site, &a, alert.Cleared))
	}
	return s.deps.Shards.CallDevice(ctx, a.Device, anomalies.ReportEdge(site, &a, alert.Cleared))
}

func invalidField(a *telemetry.Anomaly) string {
	switch {
	case !telemetry.ValidDeviceID(a.Device):
		return "device"
	case !validID.MatchString(a.ID) || !anomalies.IsEdgeIDOf(a.ID, a.Device):
		return "ID"
	case a.Opened < 0 || a.Closed < 0 || max(a.Opened, a.Closed) >= timeEnd:
		return "time"
	case !(a.Severity >= 0 && a.Severity <= 100):
		return "severity"
	case len(a.Sensor) > telemetry.NameBytesMax || strings.ContainsFunc(a.Sensor, unicode.IsControl):
		return "sensor"
	case len(a.Shares) > detailBytesMax || strings.ContainsRune(a.Shares, 0):
		return "detail"
	case !validCause(a):
		return "cause"
	}
	return ""
}

func validCause(a *telemetry.Anomaly) bool {
	if model, ok := strings.CutPrefix(a.Source(), "model."); ok {
		return a.Cause == "model: "+model
	}
	if strings.HasPrefix(a.ID, anomalies.EdgeRulePrefix) {
		return telemetry.ValidDeviceID(anomalies.RuleOf(a))
	}
	return anomaly.CauseOf(a.Cause).String() == a.Cause
}

// open lists the alerts that a site has open, or all sites if it is empty.
func (s *Service) open(ctx context.Context, site string) (open []anomalies.EdgeAlert, err error) {
	responses, err := s.deps.Shards.QueryAll(ctx, anomalies.EdgeKind, []byte(site))
	for shard, response := range responses {
		var part []anomalies.EdgeAlert
		if err := json.Unmarshal(response, &part); err != nil {
			return nil, fmt.Errorf("decode the edge alerts of shard %d: %w", shard, err)
		}
		open = append(open, part...)
	}
	return open, err
}

func (s *Service) abandon(ctx context.Context, open []anomalies.EdgeAlert, keep func(anomalies.EdgeAlert) bool) error {
	for _, a := range slices.DeleteFunc(open, keep) {
		if err := s.deps.Shards.CallDevice(ctx, a.Device, a.Abandon()); err != nil {
			return fmt.Errorf("close alert %s: %w", a.ID, err)
		}
	}
	return nil
}

// Run closes the alerts of deleted sites, and of devices that were taken from their site, until ctx ends.
func (s *Service) Run(ctx context.Context) {
	for retry.Wait(ctx, sweepInterval) {
		if !s.deps.Sweeps() {
			continue
		}
		if err := s.sweep(ctx); err != nil {
			s.logger.Debug("cannot close the alerts of deleted sites", "err", err)
		}
	}
}

func (s *Service) sweep(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, sweepTimeout)
	defer cancel()
	open, err := s.open(ctx, "")
	if err != nil || len(open) == 0 {
		return err
	}
	if err := s.deps.Sync(ctx); err != nil { // the site may be new
		return err
	}
	return s.abandon(ctx, open, func(a anomalies.EdgeAlert) bool { return s.deps.Owns(a.Site, a.Device) })
}
