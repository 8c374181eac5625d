package reduce

import (
	"fmt"
	"math"
	"time"

	"github.com/sluice-iot/sluice/internal/edge"
)

// Config is inlined in the section "processing" of the configuration.
type Config struct {
	// Rules are tried in order. A sensor that matches none is not reduced.
	Rules          []Rule         `yaml:"reduce"`
	FullResolution FullResolution `yaml:"full_resolution"`
}

// Rule reduces some sensors. Without a dead-band and an interval, it exempts them from later rules.
type Rule struct {
	// Device and Sensor are patterns, in which * matches any text. The default is *.
	Device string `yaml:"device"`
	Sensor string `yaml:"sensor"`
	// Deadband drops a reading that differs by at most this amount from the last one sent; 0 drops unchanged readings.
	Deadband *float64 `yaml:"deadband"`
	// DeadbandPercent is relative to the last reading sent. With both, the wider band applies.
	DeadbandPercent float64 `yaml:"deadband_percent"`
	// Heartbeat is the time after which a reading passes the dead-band regardless. The default is 15 minutes.
	Heartbeat edge.Duration `yaml:"heartbeat"`
	// Interval keeps at most one reading in each period of this length.
	Interval edge.Duration `yaml:"interval"`
}

const defaultHeartbeat = 15 * time.Minute

// FullResolution is the period around an anomaly in which all readings of its device are sent.
type FullResolution struct {
	Before edge.Duration `yaml:"before"`
	After  edge.Duration `yaml:"after"`
	// Memory limits the readings that are kept for Before. Devices have equal shares.
	Memory edge.Size `yaml:"memory"`
}

// DefaultConfig returns the defaults.
func DefaultConfig() Config {
	around := edge.Duration{Duration: 5 * time.Minute}
	return Config{FullResolution: FullResolution{Before: around, After: around, Memory: 512 << 10}}
}

func (r *Rule) hasDeadband() bool { return r.Deadband != nil || r.DeadbandPercent != 0 }

// Validate returns all invalid settings.
func (c Config) Validate() (errs edge.FieldErrors) {
	duration := func(path string, d edge.Duration) {
		if d.Duration != 0 && (d.Duration < time.Millisecond || d.Duration > 30*24*time.Hour) {
			errs.Addf(path, "is %v, but must be from 1ms to 30d", d)
		}
	}
	for i, r := range c.Rules {
		path := fmt.Sprintf("reduce[%d].", i)
		if r.Deadband != nil && !(*r.Deadband >= 0 && *r.Deadband <= math.MaxFloat64) {
			errs.Addf(path+"deadband", "is %v, but must be a finite number of at least 0", *r.Deadband)
		}
		if !(r.DeadbandPercent >= 0 && r.DeadbandPercent <= 100) {
			errs.Addf(path+"deadband_percent", "is %v, but must be from 0 to 100", r.DeadbandPercent)
		}
		if r.Heartbeat.Duration != 0 && !r.hasDeadband() {
			errs.Addf(path+"heartbeat", "requires deadband or deadband_percent")
		}
		duration(path+"heartbeat", r.Heartbeat)
		duration(path+"interval", r.Interval)
	}
	duration("full_resolution.before", c.FullResolution.Before)
	duration("full_resolution.after", c.FullResolution.After)
	if size := c.FullResolution.Memory; size < 0 || size > 16<<20 {
		errs.Addf("full_resolution.memory", "is %d bytes, but must be at most 16MiB", size)
	}
	return errs
}
