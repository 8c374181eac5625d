package compare

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/bench"
	"github.com/sluice-iot/sluice/bench/report"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
)

// system is a System that can be started, with its files in dir. On return it takes publishes.
type system struct {
	System
	start startFunc
	// reach tells of a target whether it lets clients in, before time is spent on the others.
	reach func(context.Context) error
}

type startFunc func(ctx context.Context, dir string) (*server, error)

// server is a system that runs.
type server struct {
	addrs   []string
	login   bench.Login
	pids    []int
	cluster *devcluster.Cluster // of a Sluice
	// check compares what the server has with what it has acknowledged in a turn.
	check func(context.Context, *turn) report.Checks
	stop  func() error

	noSharedSubscriptions bool
}

// usage is the CPU time so far and the resident memory of all processes.
func (s *server) usage() (cpu time.Duration, bytes int64, err error) {
	for _, pid := range s.pids {
		spent, errCPU := bench.CPUOf(pid)
		held, errMemory := devcluster.MemoryOf(pid)
		if err := cmp.Or(errCPU, errMemory); err != nil {
			return 0, 0, err
		}
		cpu, bytes = cpu+spent, bytes+held
	}
	return cpu, bytes, nil
}

// sluice is three nodes of the executable [NAME=]PATH, with their defaults and the embedded store.
func (c *Config) sluice(spec string) (*system, error) {
	name, path, named := strings.Cut(spec, "=")
	if !named || name == "" {
		name, path = spec, strings.TrimPrefix(spec, "=")
	}
	setup := c.Setup
	var err error
	if setup.Binary, err = findProgram(path, "specify a sluice executable"); err != nil {
		return nil, err
	}
	return &system{
		System: System{Name: name, Version: versionOf(setup.Binary, "version") + ", three nodes",
			AckMeans: "synced to the disks of 2 of 3 nodes; parsed, scored and kept", Checked: "ledger; every reading read back",
			promise: "every message is acknowledged, and stored exactly once"},
		start: acrossZones(c.ZoneRTT, func(ctx context.Context, dir string, z *zones) (*server, error) {
			setup.Dir = dir
			return c.startSluice(ctx, &setup, z)
		}),
	}, nil
}

func (c *Config) startSluice(ctx context.Context, setup *bench.Setup, z *zones) (s *server, err error) {
	s = new(server)
	if c.TLS {
		s.login.TLS = &tls.Config{InsecureSkipVerify: true} // the certificate is self-signed, and the nodes are on loopback
		s.cluster, s.addrs, s.stop, err = setup.SecureCluster(ctx)
	} else {
		s.cluster, s.stop, err = setup.ClusterWith(ctx, devcluster.Options{Advertise: z.advertise})
	}
	if err != nil {
		return nil, err
	}
	for _, n := range s.cluster.Nodes() {
		s.pids = append(s.pids, n.PID)
		if !c.TLS {
			s.addrs = append(s.addrs, n.MQTT)
		}
	}
	s.check = func(ctx context.Context, t *turn) report.Checks {
		return report.Checks{t.tally.Ledger(ctx, s.cluster), bench.ReadBack(ctx, s.cluster, t.results)}
	}
	return s, nil
}

const (
	checkedBySubscriber = "1,000 extra messages delivered to a subscriber"
	promiseToSubscriber = "every message is acknowledged, and a sample is delivered exactly once"
	deliveryPatience    = 20 * time.Second
)

// A subscriber to the loads themselves would double the broker's work.
func checkDelivery(ctx context.Context, t *turn) report.Checks {
	return report.Checks{bench.Delivered(ctx, t.server.addrs, t.server.login, t.prefix+"s", deliveryPatience)}
}

// Nagle's algorithm would hold acknowledgements back, and the default of 20 in flight is below the windows of the loads.
const mosquittoConfig = `listener %d 127.0.0.1
allow_anonymous true
set_tcp_nodelay true
max_inflight_messages 0
max_queued_messages 0
log_type error
log_type warning
`

func mosquitto(program string) (*system, error) {
	path, err := findProgram(program, "install it with make bench-rivals or apt-get install mosquitto, pass it with --mosquitto, or omit it from --systems")
	if err != nil {
		return nil, err
	}
	return &system{
		System: System{Name: "mosquitto", Version: versionOf(path, "-h") + ", one process",
			AckMeans: "received by one process; dropped (no subscribers)", Checked: checkedBySubscriber, promise: promiseToSubscriber},
		start: func(ctx context.Context, dir string) (*server, error) {
			port, err := devcluster.FreePorts(1)
			if err != nil {
				return nil, err
			}
			config := filepath.Join(dir, "mosquitto.conf")
			if err := os.WriteFile(config, fmt.Appendf(nil, mosquittoConfig, port), 0o600); err != nil {
				return nil, err
			}
			return startProcesses(ctx, &server{addrs: []string{loopback(port)}, check: checkDelivery}, path, config)
		},
	}, nil
}

// target is a broker that somebody else has started.
func target(name, ackMeans string, s *server) *system {
	s.check, s.stop = checkDelivery, func() error { return nil }
	return &system{
		System: System{Name: name, Version: "running at " + strings.Join(s.addrs, ", "),
			AckMeans: cmp.Or(ackMeans, "not stated (--ack-means)"), Checked: checkedBySubscriber, promise: promiseToSubscriber},
		start: func(context.Context, string) (*server, error) { return s, nil },
		reach: func(ctx context.Context) error {
			if err := s.greet(ctx); err != nil {
				return fmt.Errorf("%w: a target must accept MQTT 3.1.1 clients without TLS; see --username and --password-file", err)
			}
			return nil
		},
	}
}

// greet connects to every address and publishes nothing.
func (s *server) greet(ctx context.Context) error {
	_, err := bench.Run(ctx, bench.Load{Addrs: s.addrs, Login: s.login, Connections: len(s.addrs), Window: 1, Prefix: "bench-hello"})
	return err
}
