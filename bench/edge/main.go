package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/lib/retry"
)

// waitTimeout limits each wait for a process.
const waitTimeout = 10 * time.Minute

var parts = map[string]func(*testbed, context.Context) error{
	"demo": (*testbed).demo, "uplink": (*testbed).uplink, "idle": (*testbed).idle,
	"drain": (*testbed).drain, "memory": (*testbed).memory, "flash": (*testbed).flash,
}

type options struct {
	sluice, agent, emulator, file, only, parent string
	nodes, minutes, backlog, largeBacklog       int
	duration, idleFor                           time.Duration
	deleteQueue                                 bool
}

// testbed is a running cluster with the recording to send to it.
type testbed struct {
	options
	out       io.Writer
	dir       string
	recording *recording
	cluster   *devcluster.Cluster
	node      *devcluster.Node
	api       *client.Client
}

func main() {
	var o options
	flag.StringVar(&o.sluice, "sluice", "bin/sluice", "cluster binary")
	flag.StringVar(&o.agent, "agent", "bin/sluice-edge", "agent binary")
	flag.StringVar(&o.emulator, "emulator", "", "program that runs the agent, such as qemu-arm-static")
	flag.StringVar(&o.file, "recording", "", "file with times and values; without one, the demo records this machine")
	flag.StringVar(&o.only, "only", "uplink,drain,memory,flash,idle", "parts to run")
	flag.StringVar(&o.parent, "dir", "/var/tmp", "directory for temporary data, on a disk")
	flag.IntVar(&o.nodes, "nodes", 3, "nodes of the cluster")
	flag.IntVar(&o.minutes, "minutes", 240, "uplink: simulated minutes")
	flag.IntVar(&o.backlog, "backlog", 50_000, "messages in the backlog; mosquitto takes minutes to accept 100,000")
	flag.IntVar(&o.largeBacklog, "large-backlog", 500_000, "memory: messages in the backlog of the agent")
	flag.DurationVar(&o.duration, "duration", 20*time.Second, "memory, flash: length of a measurement")
	flag.DurationVar(&o.idleFor, "idle", 6*time.Minute, "idle: length of the measurement, a multiple of the 3m keep-alive")
	flag.BoolVar(&o.deleteQueue, "delete-queue", false, "demo: delete the killed agent's queue, so that the check fails")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, o, os.Stdout)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "edge:", err)
		os.Exit(1)
	}
}

func (o *options) validate() error {
	for name := range strings.SplitSeq(o.only, ",") {
		if parts[name] == nil {
			return fmt.Errorf("unknown part %q: use demo, uplink, idle, drain, memory or flash", name)
		}
	}
	if o.only == "demo" {
		return nil
	}
	if o.file == "" {
		return errors.New("the benchmarks need a recording: set RECORDING to a file, or SLUICE_DATA to a directory with healthy/healthy.tar.xz")
	}
	if o.minutes < 1 || o.backlog < 1000 || o.duration < time.Second || o.idleFor < 3*time.Minute {
		return errors.New("the minimums are -minutes 1, -backlog 1000, -duration 1s and -idle 3m")
	}
	return nil
}

func run(ctx context.Context, o options, out io.Writer) (err error) {
	if err := o.validate(); err != nil {
		return err
	}
	b := &testbed{options: o, out: out}
	if o.file == "" {
		b.printf("No recording in SLUICE_DATA or RECORDING: recording this machine's memory and load instead.")
		b.recording, err = recordMachine()
	} else {
		b.recording, err = readRecording(o.file)
	}
	if err != nil {
		return err
	}
	if b.dir, err = os.MkdirTemp(o.parent, "sluice-edge-"); err != nil {
		return err
	}
	defer os.RemoveAll(b.dir)
	return b.runParts(ctx)
}

func (b *testbed) runParts(ctx context.Context) (err error) {
	port, err := devcluster.FreePorts(2 * b.nodes)
	if err != nil {
		return err
	}
	c, err := devcluster.Start(ctx, slog.New(slog.DiscardHandler), devcluster.Options{
		Binary: b.sluice, Dir: filepath.Join(b.dir, "cluster"), Nodes: b.nodes, Zones: []string{"a", "b", "c"},
		MQTTPort: port, HTTPPort: port + b.nodes, Shards: 6, Edge: true,
	})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.Stop(context.WithoutCancel(ctx))) }()
	if err := c.WaitReady(ctx); err != nil {
		return err
	}
	b.cluster, b.node = c, c.Nodes()[0]
	if b.api, err = b.node.Client(); err != nil {
		return err
	}
	for name := range strings.SplitSeq(b.only, ",") {
		if err := parts[name](b, ctx); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	return nil
}

func (b *testbed) printf(format string, args ...any) { fmt.Fprintf(b.out, format+"\n", args...) }

// until polls a condition.
func until(ctx context.Context, subject string, done func() bool) error {
	ctx, cancel := context.WithTimeout(ctx, waitTimeout)
	defer cancel()
	for !done() {
		if !retry.Wait(ctx, 20*time.Millisecond) {
			return fmt.Errorf("wait for %s: %w", subject, ctx.Err())
		}
	}
	return nil
}
