package datacmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"time"

	"github.com/sluice-iot/sluice/cmd/sluice/internal/connect"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/progress"
	"github.com/sluice-iot/sluice/internal/dev/simulate"
)

// SimulateCmd is the command "sluice simulate".
type SimulateCmd struct {
	connect.APIFlags
	connect.MQTTFlags
	Broker      []string      `placeholder:"HOST:PORT" help:"MQTT addresses of nodes or their load balancer; default: discovered through --api."`
	Devices     int           `default:"100" help:"Number of devices."`
	Interval    time.Duration `default:"1s" help:"Interval between a device's messages."`
	Duration    time.Duration `default:"0s" help:"How long to run; 0 runs until Ctrl-C."`
	Seed        uint64        `default:"0" help:"Random seed; the same seed produces the same devices."`
	Faults      time.Duration `default:"1h" help:"Mean time between faults per device; 0 for none."`
	Prefix      string        `default:"sim-" help:"Device id prefix."`
	Connections int           `default:"1000" help:"Maximum number of MQTT connections; additional devices share them."`
}

// relayConnections bounds the concurrent requests of devices that publish over the API.
const relayConnections = 8

// Run executes the command.
func (c *SimulateCmd) Run(ctx context.Context) error {
	if c.Duration < 0 || c.Faults < 0 {
		return errors.New("--duration and --faults must not be negative")
	}
	cfg := simulate.Config{
		Devices: c.Devices, Interval: c.Interval, Seed: c.Seed, FaultEvery: c.Faults, Prefix: c.Prefix, ConnectionsMax: c.Connections,
	}
	if c.Faults == 0 {
		cfg.FaultEvery = -1
	}
	if c.MQTTFlags != (connect.MQTTFlags{}) && len(c.Broker) == 0 {
		return errors.New("the --mqtt flags require --broker")
	}
	login, err := c.MQTTLogin()
	if err != nil {
		return err
	}
	cfg.Login = login
	to, err := c.PublishTarget(ctx, c.Broker)
	if err != nil {
		return err
	}
	if cfg.Brokers, cfg.Relay = to.Brokers, to.Relay; to.Relay != nil && (c.Connections == 0 || c.Connections > relayConnections) {
		cfg.ConnectionsMax = relayConnections
	}
	logger := slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelWarn}))
	s, err := simulate.New(logger, cfg)
	if err != nil {
		return err
	}
	if c.Duration > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, c.Duration)
		defer cancel()
	}
	stop := watchFleet(s)
	err = s.Run(ctx)
	stop()
	if err != nil {
		return err
	}
	return fleetSummary(output.Stdout, s.Stats())
}

// watchFleet shows the fleet's figures until stop is called.
func watchFleet(s *simulate.Simulator) (stop func()) {
	return progress.StartLong("simulating", func(m *progress.Meter) {
		st := s.Stats()
		note := fmt.Sprintf("acknowledged, %s in flight, p50 %v, p99 %v", output.Count(st.Published-st.Acknowledged-st.Quarantined-st.Refused-st.Unanswered), tidy(st.P50), tidy(st.P99))
		if st.Skipped > 0 {
			note += fmt.Sprintf(", %s skipped", output.Count(st.Skipped))
		}
		m.Set(0, 0, output.Count(st.Acknowledged)+" "+note)
		m.Count(st.Acknowledged)
	}).Stop
}

// fleetSummary is an error when nothing was acknowledged.
func fleetSummary(w io.Writer, st simulate.Stats) error {
	fmt.Fprintf(w, "%s messages published over %s connections, %s acknowledged; latency p50 %v, p99 %v, max %v\n",
		output.Count(st.Published), output.Count(st.Connections), output.Count(st.Acknowledged), tidy(st.P50), tidy(st.P99), tidy(st.Max))
	for _, n := range []struct {
		what string
		n    int64
	}{
		{"resent after a lost connection", st.Resent},
		{"skipped due to backpressure", st.Skipped},
		{"in quarantine", st.Quarantined},
		{"refused", st.Refused},
		{"unacknowledged at exit", st.Unanswered},
	} {
		if n.n > 0 {
			fmt.Fprintf(w, "  %s: %s\n", n.what, output.Count(n.n))
		}
	}
	if st.Acknowledged == 0 {
		return errors.New("no message was acknowledged: check --broker or --api, and that the cluster is running")
	}
	return nil
}

// tidy leaves three digits or so.
func tidy(d time.Duration) time.Duration {
	switch {
	case d > time.Second:
		return d.Round(10 * time.Millisecond)
	case d > time.Millisecond:
		return d.Round(10 * time.Microsecond)
	}
	return d.Round(time.Microsecond)
}
