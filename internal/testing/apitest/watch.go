package apitest

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/telemetry"
)

// Maintain fulfils api.Watch.
func (c *Cluster) Maintain(_ context.Context, device string, until int64) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if _, ok := c.points[device]; !ok {
		return fmt.Errorf("device %q: %w", device, v1.ErrNotFound)
	}
	c.maintenance[device] = until
	return nil
}

// MaintenanceUntil is what the last Maintain said.
func (c *Cluster) MaintenanceUntil(device string) int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.maintenance[device]
}

// markNormal reports whether the anomaly exists.
func (c *Cluster) markNormal(id string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	a, ok := c.anomalies[id]
	if !ok {
		return false
	}
	a.Normal = true
	if a.Closed == 0 {
		a.Closed = max(a.Opened, time.Now().UnixMicro())
	}
	c.anomalies[id] = a
	return true
}

// MarkNormal fulfils api.Watch. The cluster has no rules, so an undo changes nothing.
func (c *Cluster) MarkNormal(_ context.Context, list []telemetry.Anomaly, undo bool) ([]bool, error) {
	done := make([]bool, len(list))
	for i := range list {
		done[i] = !undo && c.markNormal(list[i].ID)
	}
	return done, nil
}

// SetEndAfter fulfils api.Watch.
func (c *Cluster) SetEndAfter(_ context.Context, after time.Duration) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.endAfter = after
	return nil
}

// Target fulfils api.Watch.
func (c *Cluster) Target(_ context.Context, perMonth float64) error {
	if !(perMonth > 0) {
		return fmt.Errorf("%v alarms: %w", perMonth, v1.ErrInvalid)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.target = perMonth
	return nil
}

// Range fulfils api.Watch.
func (c *Cluster) Range(_ context.Context, r v1.SensorRange, clear bool) error {
	if !clear && !(r.Min < r.Max) {
		return fmt.Errorf("range %v to %v: %w", r.Min, r.Max, v1.ErrInvalid)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if clear {
		delete(c.ranges, r.Sensor)
	} else {
		c.ranges[r.Sensor] = r
	}
	return nil
}

// Settings fulfils api.Watch.
func (c *Cluster) Settings(context.Context) (v1.WatchSettings, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	out := v1.WatchSettings{AlarmsPerDeviceMonth: v1.Float(c.target), Ranges: []v1.SensorRange{}}
	out.EndAfter = v1.FormatEndAfter(c.endAfter)
	for _, name := range slices.Sorted(maps.Keys(c.ranges)) {
		out.Ranges = append(out.Ranges, c.ranges[name])
	}
	return out, nil
}
