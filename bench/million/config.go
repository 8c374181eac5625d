package million

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/sluice-iot/sluice/bench"
)

// Config of a run; its fields are the flags of sluice bench million.
type Config struct {
	Devices          int           `json:"devices" default:"1000000" help:"Number of devices, each with four sensors."`
	Interval         time.Duration `json:"interval_ns" default:"10s" help:"Interval between a device's messages."`
	Fit              bool          `json:"fit,omitempty" help:"Lengthen --interval to a rate that this machine sustains, as measured by a short run with a smaller fleet."`
	Duration         time.Duration `json:"duration_ns" default:"10m" help:"Duration of the steady phase, which starts once every device has published and the backlog is gone."`
	WarmUp           int           `json:"warm_up,omitempty" help:"Further messages that each device sends before the steady phase; detectors need 200."`
	Direct           int           `json:"direct" default:"-1" help:"Number of directly connected devices; -1 means one in 200, up to 5000."`
	GatewayDevices   int           `json:"gateway_devices" default:"1000" help:"Devices per gateway."`
	Batch            int           `json:"batch" default:"100" help:"Messages per gateway publish."`
	Window           int           `json:"window" default:"16" help:"Maximum publishes in flight per connection."`
	Faults           []string      `json:"faults" default:"reconnect,database,node,power" placeholder:"NAME,..." help:"Faults: reconnect (drop all connections), database (restart it, if any), node (kill -9 one), power (kill -9 all), or none."`
	Database         string        `json:"-" placeholder:"URL" help:"postgres:// URL of an empty database to use as the store; a bare COPY then replaces the reference run."`
	DatabaseRestart  string        `json:"-" placeholder:"COMMAND" help:"Shell command that restarts the database server; by default, a proxy simulates the restart."`
	Table            string        `json:"-" placeholder:"URL" help:"postgres:// URL of an empty database that gets a wide table beside the store."`
	WithoutJobs      bool          `json:"without_jobs,omitempty" help:"With TimescaleDB, add neither past hours for the scheduled jobs nor a SQL reader."`
	BatchWindow      time.Duration `json:"batch_window_ns,omitempty" help:"store.batch_window of the nodes; the steady phase starts after the first window."`
	LatencyBudget    time.Duration `json:"latency_budget_ns,omitempty" help:"wal.latency_budget of the nodes."`
	Reference        time.Duration `json:"reference_ns" default:"10m" help:"Duration of a reference run with the same load on a small fleet, for the cost ratio; capped at --duration, 0s to skip."`
	ReferenceDevices int           `json:"reference_devices" default:"1000" help:"Number of devices in the reference run."`
	Sample           int           `json:"sample" default:"1000" help:"Number of devices whose rows are read back and compared."`
	MemoryGiB        float64       `json:"memory_gib" name:"memory-gib" default:"12" help:"Fail if the total resident memory of all nodes exceeds this many GiB."`
	Patience         time.Duration `json:"patience_ns" default:"10m" help:"Timeout for each catch-up phase."`
	NodeBinary       string        `json:"-" name:"binary" placeholder:"PATH" help:"Another sluice executable for the nodes, such as an earlier release."`
	bench.Setup      `json:"-"`
}

const (
	devicesMax     = 100_000_000
	batchMax       = 1000 // 220 KB, well below the bound of a payload
	windowMax      = 1024 // what a node lets one connection have in flight
	warmUpMax      = 10_000
	directShare    = 200
	directDefault  = 5000
	intervalMin    = 100 * time.Microsecond // the times of one device must differ in microseconds
	faultsNone     = "none"
	faultReconnect = "reconnect"
	faultNode      = "node"
	faultPower     = "power"
	faultDatabase  = "database"
)

var allFaults = []string{faultReconnect, faultDatabase, faultNode, faultPower}

// dropInapplicable removes the defaults that do not apply to the store.
func (c *Config) dropInapplicable() {
	if c.Database != "" {
		c.Reference = 0
	} else if slices.Equal(c.Faults, allFaults) {
		c.Faults = []string{faultReconnect, faultNode, faultPower}
	}
}

// Validate returns every problem at once.
func (c *Config) Validate() error {
	var errs []error
	within := func(flag string, n, least, most int) {
		if n < least || n > most {
			errs = append(errs, fmt.Errorf("--%s is %d: use %d to %d", flag, n, least, most))
		}
	}
	lasts := func(flag string, d, least time.Duration) {
		if d < least || d > 24*time.Hour {
			errs = append(errs, fmt.Errorf("--%s is %v: use %v to 24h", flag, d, least))
		}
	}
	within("devices", c.Devices, 1, devicesMax)
	within("direct", c.Direct, -1, max(c.Devices, 0))
	within("gateway-devices", c.GatewayDevices, 1, devicesMax)
	within("warm-up", c.WarmUp, 0, warmUpMax)
	within("batch", c.Batch, 1, batchMax)
	within("window", c.Window, 1, windowMax)
	within("reference-devices", c.ReferenceDevices, 1, devicesMax)
	within("sample", c.Sample, 1, devicesMax)
	within("shards", int(c.Shards), 1, 256)
	lasts("interval", c.Interval, 10*time.Millisecond)
	lasts("duration", c.Duration, 3*time.Second)
	lasts("reference", c.Reference, 0)
	lasts("patience", c.Patience, time.Second)
	if !(c.MemoryGiB > 0) {
		errs = append(errs, fmt.Errorf("--memory-gib is %v: use a positive number", c.MemoryGiB))
	}
	for _, f := range c.Faults {
		if f != faultsNone && !slices.Contains(allFaults, f) {
			errs = append(errs, fmt.Errorf("invalid --faults value %q: use reconnect, database, node, power, or none", f))
		}
	}
	if c.Database == "" && (c.DatabaseRestart != "" || slices.Contains(c.Faults, faultDatabase) && !slices.Equal(c.Faults, allFaults)) {
		errs = append(errs, errors.New("a database restart requires --database"))
	}
	if c.BatchWindow != 0 && (c.Database == "" || c.BatchWindow < time.Second || c.BatchWindow >= c.Patience) {
		errs = append(errs, errors.New("--batch-window requires --database, and must be at least 1s and less than --patience"))
	}
	if c.Fit && c.Database != "" {
		errs = append(errs, errors.New("--fit measures only the embedded store: set --interval for a database"))
	}
	if len(errs) == 0 && c.Reference > 0 && c.Database == "" && c.referenceShape().interval < intervalMin {
		errs = append(errs, fmt.Errorf("%d devices cannot send %.0f messages per second: use more --reference-devices, or --reference 0s", c.ReferenceDevices, c.shape().rate()))
	}
	return errors.Join(errs...)
}

// shape is that of the fleet that is measured.
func (c *Config) shape() shape {
	direct := c.Direct
	if direct < 0 {
		direct = min(c.Devices/directShare, directDefault)
	}
	return shape{seed: c.Seed, devices: c.Devices, direct: direct, gatewayDevices: c.GatewayDevices, batch: c.Batch, window: c.Window, interval: c.Interval}
}

// referenceShape has the same rate, share of direct messages and size of a publish with fewer devices, which report
// more often. It has fewer connections too, because a device whose messages took several would have them out of order.
func (c *Config) referenceShape() shape {
	s := c.shape()
	devices := min(c.ReferenceDevices, c.Devices)
	scale := float64(devices) / float64(c.Devices)
	s.devices, s.direct = devices, int(float64(s.direct)*scale+0.5)
	s.interval = time.Duration(float64(s.interval) * scale)
	s.gatewayDevices, s.window = min(s.batch, s.gatewayDevices), windowMax
	return s
}
