package model

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
)

var zones = []string{"a", "b", "c"}

func (r *run) start(ctx context.Context) error {
	flush := time.Second // every flush of the embedded store is a file on each replica
	if r.postgres {
		flush = 300 * time.Millisecond
		if err := r.createDatabase(); err != nil {
			return err
		}
	}
	port, err := devcluster.FreePorts(2 * r.plan.Nodes)
	if err != nil {
		return err
	}
	environ := slices.Concat(r.cfg.Environ, r.tierEnviron())
	if r.plan.Window {
		environ = append(environ, "SLUICE_STORE_BATCH_WINDOW=3s", "SLUICE_FLUSH_ROWS_MAX=1000", "SLUICE_STORE_CHUNK=1h")
	}
	if r.hasMarks() {
		environ = append(environ, "SLUICE_STORE_RETENTION_DELAY=1s")
	}
	r.cluster, err = devcluster.Start(ctx, slog.New(slog.DiscardHandler), devcluster.Options{
		Binary: r.binary(), Dir: r.cfg.Dir, Nodes: r.plan.Nodes, Zones: zones, MQTTPort: port, HTTPPort: port + r.plan.Nodes,
		Shards: uint32(r.plan.Shards), Replicas: r.plan.Nodes, Database: r.databaseURL, FlushInterval: flush, Edge: true,
		Environ: append([]string{"SLUICE_WAL_SEGMENT_MIB=1"}, environ...),
	})
	if err != nil {
		return err
	}
	r.setMembers(r.cluster.Nodes())
	if err := r.waitStable(ctx); err != nil {
		return err
	}
	if err := r.enrollSite(ctx); err != nil {
		return err
	}
	if r.hasFeed() {
		if err := errors.Join(r.call(ctx, createConsumers), r.call(ctx, assignTrained)); err != nil {
			return err
		}
	}
	if r.plan.Table {
		if err := r.call(ctx, r.declareTable); err != nil {
			return err
		}
	}
	if r.plan.Connectors {
		if err := r.startConnectors(ctx); err != nil {
			return err
		}
	}
	if r.postgres {
		return r.retry(ctx, r.addConstraint) // the nodes create the table
	}
	return nil
}

// binary is the executable that the nodes run.
func (r *run) binary() string {
	if r.previous {
		return r.cfg.Previous
	}
	return r.cfg.Binary
}

func (r *run) members() []*devcluster.Node {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.nodes)
}

func (r *run) setMembers(nodes []*devcluster.Node) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.nodes = slices.Clone(nodes)
}

// anyNode returns the running members in turn, or a stopped one if none runs.
func (r *run) anyNode() *devcluster.Node {
	nodes := r.members()
	if running := slices.DeleteFunc(slices.Clone(nodes), func(n *devcluster.Node) bool { return !n.Running() }); len(running) > 0 {
		nodes = running
	}
	return nodes[int(r.asked.Add(1))%len(nodes)]
}

// request is a use of the API.
type request func(context.Context, *client.Client) error

func ask(ctx context.Context, n *devcluster.Node, do request) error {
	cl, err := n.Client()
	if err != nil {
		return err
	}
	defer cl.Close()
	return do(ctx, cl)
}

// call repeats a request on one member after the other until it succeeds.
func (r *run) call(ctx context.Context, do request) error {
	return r.retry(ctx, func(ctx context.Context) error { return ask(ctx, r.anyNode(), do) })
}

// command prepares a command line of the release that the nodes run.
func (r *run) command(ctx context.Context, args ...string) *exec.Cmd {
	var urls []string
	for _, n := range r.members() {
		urls = append(urls, n.URL())
	}
	cmd := exec.CommandContext(ctx, r.binary(), args...)
	cmd.Env = append(os.Environ(), "SLUICE_API="+strings.Join(urls, ","), "XDG_CONFIG_HOME="+r.cfg.Dir, "SLUICE_BACKUP_KEY="+backupKey)
	cmd.Env = append(cmd.Env, r.tierEnviron()...)
	if r.migrated() {
		cmd.Env = append(cmd.Env, "SLUICE_STORE_DATABASE="+r.databaseURL)
	}
	return cmd
}

// sluice runs a command and returns its standard output. Both streams are appended to commands.log.
func (r *run) sluice(ctx context.Context, args ...string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, r.cfg.Timeout)
	defer cancel()
	var stderr bytes.Buffer
	cmd := r.command(ctx, args...)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("sluice %s: %w: %s", strings.Join(args[:2], " "), err, bytes.TrimSpace(stderr.Bytes()))
	}
	log, logErr := r.openLog("commands")
	if logErr != nil {
		return nil, logErr
	}
	defer log.Close()
	fmt.Fprintf(log, "%s sluice %s\n%s%s", time.Now().UTC().Format(time.RFC3339Nano), strings.Join(args, " "), out, &stderr)
	return out, err
}

func (r *run) openLog(name string) (*os.File, error) {
	return os.OpenFile(filepath.Join(r.cfg.Dir, name+".log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
}

func (r *run) configFile(n *devcluster.Node) string { return filepath.Join(r.cfg.Dir, n.ID+".yaml") }

// up starts nodes with the current release.
func (r *run) up(nodes ...*devcluster.Node) error {
	for _, n := range nodes {
		n.Cmd[0] = r.binary()
		if setting := "--set=store.database=" + r.databaseURL; r.configured && !slices.Contains(n.Cmd, setting) {
			n.Cmd = append(n.Cmd, setting)
		}
		if err := n.Start(); err != nil {
			return err
		}
	}
	return nil
}

func kill(nodes ...*devcluster.Node) error {
	for _, n := range nodes {
		if n.Running() {
			if err := n.Kill(); err != nil {
				return err
			}
		}
	}
	return nil
}

// wipe kills nodes and removes their data directories.
func wipe(nodes ...*devcluster.Node) error {
	err := kill(nodes...)
	for _, n := range nodes {
		err = errors.Join(err, os.RemoveAll(n.Data))
	}
	return err
}

// waitStatus waits until the status satisfies a condition, and responds to alarms meanwhile.
func (r *run) waitStatus(ctx context.Context, condition func(context.Context, *v1.Status) error) error {
	return r.retry(ctx, func(ctx context.Context) error {
		if err := r.replaceEvicted(); err != nil {
			return permanent{err}
		}
		return ask(ctx, r.anyNode(), func(ctx context.Context, cl *client.Client) error {
			st, err := cl.Status(ctx)
			if err != nil {
				return err
			}
			if err := r.respond(ctx, cl, &st); err != nil {
				return err
			}
			if err := condition(ctx, &st); err != nil {
				return fmt.Errorf("%w\nalarms: %q", err, st.Alarms)
			}
			return nil
		})
	})
}

// waitStable waits until all members are ready, and every shard has a leader and all its voters.
func (r *run) waitStable(ctx context.Context) error {
	return r.waitStatus(ctx, func(ctx context.Context, st *v1.Status) error {
		if len(st.Shards) == 0 || len(st.Moves) > 0 {
			return fmt.Errorf("%d shards, %d moves", len(st.Shards), len(st.Moves))
		}
		for _, s := range st.Shards {
			building := slices.ContainsFunc(s.Replicas, func(x v1.Replica) bool { return x.Role == v1.RoleNonvoter || x.Incarnation == 0 })
			if s.Leader == "" || building || len(s.Replicas) != r.plan.Nodes {
				return fmt.Errorf("shard %d has leader %q and replicas %v", s.ID, s.Leader, s.Replicas)
			}
		}
		for _, n := range r.members() {
			if err := ask(ctx, n, func(ctx context.Context, cl *client.Client) error { return cl.Ready(ctx) }); err != nil {
				return fmt.Errorf("%s: %w", n.ID, err)
			}
		}
		return nil
	})
}

// replaceEvicted restarts a member that has asked for an empty data directory. Any other exit is an error.
func (r *run) replaceEvicted() error {
	for _, n := range r.members() {
		if n.Running() {
			continue
		}
		log, err := os.ReadFile(filepath.Join(r.cfg.Dir, n.ID+".log"))
		if err != nil {
			return err
		}
		if tail := log[max(0, len(log)-600):]; !bytes.Contains(tail, []byte("data directory was evicted")) {
			return fmt.Errorf("%s has exited: %s", n.ID, tail)
		}
		if err := errors.Join(wipe(n), r.up(n)); err != nil {
			return err
		}
	}
	return nil
}

// callAttended is call for requests that an unanswered alarm could block.
func (r *run) callAttended(ctx context.Context, do request) error {
	return r.waitStatus(ctx, func(ctx context.Context, _ *v1.Status) error { return ask(ctx, r.anyNode(), do) })
}
