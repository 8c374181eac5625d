package model

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
)

// snapshot is a copy of the data directories of all members at one moment.
type snapshot struct {
	*checkpoint
	nodes    []*devcluster.Node
	shards   int
	upgraded bool
	restored bool // the cluster has been restored since, so the snapshot is of another one
}

func snapshotDir(n *devcluster.Node) string { return n.Data + ".snapshot" }

func copyDir(ctx context.Context, from, to string) error {
	if err := os.RemoveAll(to); err != nil {
		return err
	}
	if out, err := exec.CommandContext(ctx, "cp", "-a", from, to).CombinedOutput(); err != nil {
		return fmt.Errorf("copy %s: %w: %s", from, err, out)
	}
	return nil
}

// frozen calls do while the running ones of the nodes are stopped by SIGSTOP.
func frozen(ctx context.Context, nodes []*devcluster.Node, do func() error) (err error) {
	for _, n := range nodes {
		if !n.Running() {
			continue
		}
		if err := n.Signal(syscall.SIGSTOP); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, n.Signal(syscall.SIGCONT)) }()
		for n.Running() && !stopped(n.PID) && ctx.Err() == nil {
			time.Sleep(time.Millisecond)
		}
	}
	return do()
}

// stopped reports whether all threads of a process have stopped; each finishes its system call first.
func stopped(pid int) bool {
	threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/stat", pid)) // the pattern is valid
	return !slices.ContainsFunc(threads, func(path string) bool {
		stat, err := os.ReadFile(path)
		return err == nil && !bytes.Contains(stat, []byte(") T "))
	})
}

// takeSnapshot copies the disks of the running nodes, or with argument 1 between a kill and a restart.
func (r *run) takeSnapshot(ctx context.Context, cold int) error {
	nodes := r.members()
	c, err := r.model.checkpoint(func() error {
		if cold == 1 {
			if err := kill(nodes...); err != nil {
				return err
			}
		}
		return frozen(ctx, nodes, func() (err error) {
			for _, n := range nodes {
				err = errors.Join(err, copyDir(ctx, n.Data, snapshotDir(n)))
			}
			return err
		})
	})
	if err != nil {
		return err
	}
	r.snapshot = &snapshot{checkpoint: c, nodes: nodes, shards: r.shards, upgraded: r.upgraded}
	if cold == 1 {
		return r.restart(ctx, nodes...)
	}
	return nil
}

// restart starts nodes and waits for the cluster.
func (r *run) restart(ctx context.Context, nodes ...*devcluster.Node) error {
	if err := r.up(nodes...); err != nil {
		return err
	}
	return r.waitStable(ctx)
}

// runAhead lets the database get ahead of every existing copy, and leaves newer writes unflushed.
func (r *run) runAhead(ctx context.Context) error {
	for _, do := range []func(context.Context) error{r.work, r.waitFlushed, r.work} {
		if err := do(ctx); err != nil {
			return err
		}
	}
	return nil
}

// crash kills all members under load, and ends the load.
func (r *run) crash() error {
	err := kill(r.members()...)
	r.abortLoad()
	r.stopSeries()
	return err
}

// rewind takes the model back to a checkpoint after a crash. It reports whether the cluster can know that it has lost data.
func (r *run) rewind(ctx context.Context, to *checkpoint) (detectable bool, err error) {
	rows, err := r.finalRows(ctx)
	if err != nil {
		return false, err
	}
	r.logsTruncated, r.unchecked, r.alarmDue = true, true, false
	r.rolledBack = false
	r.halfOffline.Store(true)
	readings := r.model.lost[readingKind]
	r.follower.rewind(r.model, to, r.unique())
	lost, ahead := r.model.rewind(to, rows)
	r.unreportedBefore += r.unreported
	r.unreported = r.model.lost[readingKind] - readings
	r.cfg.Logger.Info("rewind", "lost", lost, "readings", r.unreported, "database_ahead", ahead)
	return lost > 0 && ahead, nil
}

// rollBackAll returns all disks to the snapshot. The database stays as it is: ahead, unless the argument is 1.
func (r *run) rollBackAll(ctx context.Context, immediately int) error {
	if immediately == 0 {
		if err := r.runAhead(ctx); err != nil {
			return err
		}
	}
	s := r.snapshot
	if err := errors.Join(r.crash(), wipe(r.members()...)); err != nil {
		return err
	}
	detectable, err := r.rewind(ctx, s.checkpoint)
	if err != nil {
		return err
	}
	r.rolledBack = true
	r.alarmDue = detectable && s.upgraded
	for _, n := range s.nodes {
		if err := copyDir(ctx, snapshotDir(n), n.Data); err != nil {
			return err
		}
	}
	r.setMembers(s.nodes)
	r.shards, r.upgraded, s.restored = s.shards, s.upgraded, false
	return r.restart(ctx, s.nodes...)
}

// rollBackOne returns one disk to the snapshot. The other replicas have everything, so no loss is permitted.
func (r *run) rollBackOne(ctx context.Context, i int) error {
	n := r.members()[i]
	r.logsTruncated = true
	if err := errors.Join(kill(n), copyDir(ctx, snapshotDir(n), n.Data)); err != nil {
		return err
	}
	if err := r.restart(ctx, n); err != nil {
		return err
	}
	return r.waitCaughtUp(ctx, n)
}

// waitCaughtUp pauses the load and waits until a node has applied the entries that are committed by then.
func (r *run) waitCaughtUp(ctx context.Context, n *devcluster.Node) error {
	if err := r.pauseLoad(); err != nil {
		return err
	}
	if err := r.waitStable(ctx); err != nil {
		return err
	}
	var first []v1.Shard
	return r.waitStatus(ctx, func(_ context.Context, st *v1.Status) error {
		if slices.ContainsFunc(st.Shards, func(s v1.Shard) bool { return s.Leader == "" }) {
			return errors.New("a shard has no leader")
		}
		if len(first) != len(st.Shards) {
			first = st.Shards
		}
		later := uint64(math.MaxUint64) // entries that every shard has added since, as a tier does all the time
		for i, s := range st.Shards {
			later = min(later, s.Committed-min(s.Committed, first[i].Committed))
		}
		if !slices.ContainsFunc(st.Nodes, func(x v1.Node) bool { return string(x.ID) == n.ID && x.Lag != nil && *x.Lag <= later }) {
			return fmt.Errorf("%s has not caught up", n.ID)
		}
		return nil
	})
}

// recoverFrom lets one node fall behind, destroys the others, and runs cluster recover on it.
func (r *run) recoverFrom(ctx context.Context, i int) error {
	survivor, others := r.members()[i], slices.Delete(r.members(), i, i+1)
	if err := r.waitCaughtUp(ctx, survivor); err != nil {
		return err
	}
	c, err := r.model.checkpoint(survivor.Kill)
	if err != nil {
		return err
	}
	if err := r.runAhead(ctx); err != nil {
		return err
	}
	if err := errors.Join(r.crash(), wipe(others...)); err != nil {
		return err
	}
	if _, err := r.rewind(ctx, c); err != nil {
		return err
	}
	if _, err := r.sluice(ctx, "cluster", "recover", "--config", r.configFile(survivor), "--confirm"); err != nil {
		return err
	}
	return r.restart(ctx, r.members()...)
}

// clone runs a copy of a node beside it for a while, on other ports. No loss is permitted.
func (r *run) clone(ctx context.Context, i int) error {
	n := r.members()[i]
	dir := n.Data + ".clone"
	if err := frozen(ctx, []*devcluster.Node{n}, func() error { return copyDir(ctx, n.Data, dir) }); err != nil {
		return err
	}
	listeners := []string{"mqtt.listen", "http.listen", "cluster.listen", "cluster.gossip"}
	if n.Shared != "" {
		listeners = append(listeners, "shared.listen")
	}
	port, err := devcluster.FreePorts(len(listeners))
	if err != nil {
		return err
	}
	args := []string{"node", "--config", r.configFile(n), "--set", "node.data=" + dir, "--set", "wal.segment_mib=1"}
	for i, name := range listeners {
		args = append(args, "--set", fmt.Sprintf("%s=127.0.0.1:%d", name, port+i))
	}
	log, err := r.openLog("clone")
	if err != nil {
		return err
	}
	defer log.Close()
	cmd := exec.CommandContext(ctx, r.binary(), args...)
	cmd.Stdout, cmd.Stderr = log, log
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("start the clone: %w", err)
	}
	for range 3 {
		if err == nil {
			err = r.work(ctx)
		}
	}
	_, _ = cmd.Process.Kill(), cmd.Wait() // it may have been refused and exited
	if err != nil {
		return err
	}
	if err := r.waitStable(ctx); err != nil {
		return err
	}
	return r.waitStatus(ctx, func(_ context.Context, st *v1.Status) error {
		if !slices.ContainsFunc(st.Nodes, func(x v1.Node) bool { return x.HTTP == n.HTTP }) {
			return fmt.Errorf("%s is listed with the address of its clone", n.ID)
		}
		return nil
	})
}
