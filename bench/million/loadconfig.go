package million

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	"github.com/sluice-iot/sluice/bench/fleetfile"
)

// LoadConfig holds the flags of sluice bench load run.
type LoadConfig struct {
	File       string        `arg:"" type:"existingfile" help:"Fleet file (YAML)."`
	Broker     []string      `required:"" placeholder:"HOST:PORT" help:"MQTT addresses of the load balancer or the nodes."`
	Duration   time.Duration `help:"Time during which messages become due; default: twice the longest interval, and at least 1m."`
	Generators int           `default:"1" help:"Number of processes that divide the fleet."`
	Index      int           `default:"0" env:"JOB_COMPLETION_INDEX" help:"Number of this process, from 0."`
	Sockets    int           `default:"2000" help:"Maximum number of sleeping devices that are awake at once, per group and process."`
	Timeout    time.Duration `default:"5s" help:"Time after which a client gives up waiting for a response and reconnects. A slow group gets the time of its link in addition."`
	Patience   time.Duration `default:"2m" help:"Fail after this long without progress."`
	LateMax    time.Duration `default:"30s" help:"Fail if over 1% of a group's messages are acknowledged later than this after they were due; 0s disables the check."`
	Confirm    bool          `help:"Run even if the cluster has other devices."`
	MQTTOnly   bool          `name:"mqtt-only" help:"Use no API: connect without credentials and verify nothing. This works with any MQTT broker, and requires --confirm."`
}

// Target is the cluster under test.
type Target struct {
	APIs     []*client.Client // tried in turn
	TLS      *tls.Config      // for MQTT; nil without TLS flags
	Progress io.Writer
}

func (c *LoadConfig) validate(spec *fleetfile.Fleet, target Target) error {
	var errs []error
	check := func(ok bool, format string, args ...any) {
		if !ok {
			errs = append(errs, fmt.Errorf(format, args...))
		}
	}
	check(len(c.Broker) > 0, "--broker is empty: use HOST:PORT")
	for _, addr := range c.Broker {
		_, _, err := net.SplitHostPort(addr)
		check(err == nil, "--broker is %q: use HOST:PORT", addr)
	}
	check(c.Generators >= 1 && c.Generators <= generatorsMax, "--generators is %d: use 1 to %d", c.Generators, generatorsMax)
	check(c.Index >= 0 && c.Index < c.Generators, "--index is %d: use 0 to one less than --generators", c.Index)
	check(c.Duration >= 0, "--duration is %v: use a positive duration", c.Duration)
	check(c.LateMax >= 0, "--late-max is %v: use a positive duration, or 0s", c.LateMax)
	check(c.Sockets >= 1, "--sockets is %d: use at least 1", c.Sockets)
	check(c.Timeout > 0 && c.Patience > 0, "--timeout and --patience must be positive")
	check(spec.TLS || target.TLS == nil, "the --mqtt flags for TLS require tls: true in %s", c.File)
	check(!c.MQTTOnly || c.Confirm, "--mqtt-only cannot check for other devices: add --confirm")
	return errors.Join(errs...)
}

const generatorsMax = 10_000

func defaultDuration(spec *fleetfile.Fleet) time.Duration {
	d := time.Minute
	for i := range spec.Groups {
		d = max(d, 2*spec.Groups[i].Interval)
	}
	return d
}

// part returns this generator's range of n clients.
func (c *LoadConfig) part(n int) (from, to int) {
	return n * c.Index / c.Generators, n * (c.Index + 1) / c.Generators
}
