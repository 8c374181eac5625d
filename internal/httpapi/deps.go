package httpapi

import (
	"context"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/sluice-iot/sluice/shard/device/membership"
	"github.com/sluice-iot/sluice/telemetry"
)

// Deps are the parts of a node that all routes share. All are required, and are called from many goroutines.
type Deps struct {
	Guard    Guard
	Cluster  Cluster
	Audit    Auditor
	Settings Reviewer
	Devices  DeviceGuard
	Pause    Pause
	Gatherer prometheus.Gatherer // for /metrics
}

// Cluster is the part of the cluster that the server consults before it calls a route.
type Cluster interface {
	// ClusterID is "" until the cluster is initialised, and does not change afterwards.
	ClusterID() string
	// Await returns when later reads include the writes that concern a device, or all writes if device is "".
	Await(ctx context.Context, device string, writes []telemetry.Write) error
	// GroupsOf returns the current attribute telemetry.FleetGroup of those devices that exist.
	GroupsOf(ctx context.Context, devices []string) (map[string]string, error)
	// WithViewer returns a context in which queries read only the periods in which devices belonged to some groups.
	WithViewer(ctx context.Context, groups []string) context.Context
	// PeriodsOf returns these periods for the devices whose membership has dates.
	PeriodsOf(ctx context.Context, devices, groups []string) (map[string]membership.Periods, error)
}
