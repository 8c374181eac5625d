package node

import (
	"log/slog"
	"net"

	"github.com/sluice-iot/sluice/internal/lib/obs"
)

// LogConfig is what the node says on stderr.
type LogConfig struct {
	// `debug`, `info`, `warn` or `error`; [adjustable at runtime](#logging).
	Level string `yaml:"level"`
	// `text` (`key=value`) or `json` (one object per line, durations in nanoseconds).
	Format obs.Format `yaml:"format"`
}

// DebugConfig is for whoever looks into a running node.
type DebugConfig struct {
	// Loopback address for `/debug/pprof/` (profiles) and `/debug/replicas` (state digests).
	Listen string `yaml:"listen" zero:"off"`
}

// SlogLevel is the level of the logger.
func (c *LogConfig) SlogLevel() (slog.Level, error) { return obs.ParseLevel(c.Level) }

func (c *LogConfig) validate(problem problems) {
	if _, err := c.SlogLevel(); err != nil {
		problem("log.level", "%v", err)
	}
	if err := c.Format.Validate(); err != nil {
		problem("log.format", "%v", err)
	}
}

func (c *DebugConfig) validate(problem problems) {
	if host, _, err := net.SplitHostPort(c.Listen); c.Listen != "" && (err != nil || !net.ParseIP(host).IsLoopback()) {
		problem("debug.listen", "%q is not host:port on loopback (profiles expose memory contents): use 127.0.0.1:6060", c.Listen)
	}
}
