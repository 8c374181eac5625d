package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"time"

	"github.com/sluice-iot/sluice/cluster/fencing"
	"github.com/sluice-iot/sluice/cluster/gossip"
	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/cluster/raftgroup"
	"github.com/sluice-iot/sluice/internal/control/agreement"
	"github.com/sluice-iot/sluice/internal/lib/obs"
	"github.com/sluice-iot/sluice/telemetry"
	"github.com/sluice-iot/sluice/wal"
)

// A node whose log has lost or damaged anything must not go on under its name: it
// may have voted for what it does not remember. It sets aside what it has,
// deletes nothing, takes a new incarnation, asks the meta group to put that in
// the place of the old one, and is built from its peers. Where too few of those
// are left to commit that, it waits, says so, and keeps everything.

// damageError ends a run of the node; the next one begins with what is found.
type damageError struct{ cause error }

func (e *damageError) Error() string { return "data directory is damaged: " + e.cause.Error() }

func (e *damageError) Unwrap() error { return e.cause }

var errLogGone = errors.New("the log is missing")

// Run runs a node until ctx ends or something fatal happens. Damage is not fatal:
// the process goes on as another incarnation. version is what status and API say.
func Run(ctx context.Context, log *obs.Log, version string, cfg Config) error {
	logger := slog.New(log).With("node", cfg.Node.ID, "zone", cfg.Node.Zone)
	reporter, stop := reportErrors(ctx, logger, log, version, cfg)
	defer stop()
	err := runOn(ctx, slog.New(log), version, cfg, system{said: log, errors: reporter})
	if err != nil && (reporter != nil || cfg.Log.Format == obs.JSON) { // the caller's line of text reaches neither
		logger.Error("node exiting", "err", err)
	}
	return err
}

// runOn runs a node on a system. What wraps errRestart is not fatal either: the node
// goes on as the same incarnation.
func runOn(ctx context.Context, logger *slog.Logger, version string, cfg Config, sys system) error {
	if err := cfg.checkOpenByDefault(); err != nil {
		return err
	}
	if err := cfg.keepCredentials(); err != nil {
		return err
	}
	var damage error
	sys.found, sys.store = newDamages(), agreement.NewChoice()
	for {
		err := runOnce(ctx, logger, version, cfg.withStore(sys.store), sys, damage)
		next, again := sys.found.nextRun(err)
		if ctx.Err() != nil || !again {
			return err
		}
		if next != nil {
			logger.Error("data directory is damaged: this node stops voting and will be rebuilt as a new incarnation", "node", cfg.Node.ID, "zone", cfg.Node.Zone, "err", err)
		}
		damage = next
	}
}

// openLog opens the log, after setting aside what the last run ended with.
func (n *node) openLog() error {
	if n.damage != nil {
		if err := n.renew(n.damage); err != nil {
			return err
		}
	}
	err := n.tryLog()
	var corrupt *wal.CorruptError
	if errors.As(err, &corrupt) || errors.Is(err, errLogGone) {
		return &damageError{err} // the next run begins with setting it aside
	}
	return err
}

func (n *node) tryLog() error {
	keys, err := n.cfg.WAL.Encryption.Keys()
	if err != nil {
		return err
	}
	log, err := wal.Open(n.logger, n.registry, wal.Config{
		Dir: n.sys.dir(n.cfg.Node.Data, "wal"), FS: n.sys.disk, Linger: n.sys.logLinger, Node: n.identity.Peer(), SegmentBytes: int64(n.cfg.WAL.SegmentMiB) << 20,
		SpareSegments: n.cfg.WAL.spares(), Encrypt: n.cfg.WAL.Encryption.enabled(), Keys: keys, Keyring: n.keyring, OnDamage: n.onLogDamage,
		ScrubBytesPerSecond: int64(n.cfg.WAL.ScrubMiBPerSecond) << 20, ScrubEvery: n.cfg.WAL.ScrubEvery,
		CacheBytes: min(wal.DefaultCacheBytes, n.cfg.Node.resources().MemoryBytes/logCacheShare),
		Deferrable: n.cfg.WAL.deferrable(), DeferFor: roundSpread,
	})
	if err != nil {
		return fmt.Errorf("open log: %w", err)
	}
	if n.identity.Joined() && len(log.Groups()) == 0 {
		return errors.Join(errLogGone, log.Close())
	}
	n.log = log
	return nil
}

// onLogDamage hears of corruption that a reader or the scrubber has found.
func (n *node) onLogDamage(err *wal.CorruptError) { n.fail(&damageError{err}) }

// fail ends the run; the first reason counts.
func (n *node) fail(err error) {
	select {
	case n.failed <- err:
	default:
	}
}

// renew begins another incarnation.
func (n *node) renew(cause error) error {
	old := n.identity.Peer()
	renew := n.identity.Renew
	if stale := (*fencing.StaleError)(nil); errors.As(cause, &stale) && stale.Diverged {
		renew = n.identity.RenewDiverged
	}
	aside, err := renew()
	if err != nil {
		return fmt.Errorf("set aside the damaged data directory: %w (%w)", err, cause)
	}
	n.logger.Error("data directory set aside, nothing deleted; rebuilding this node from its peers", "old", old, "peer", n.identity.Peer(), "aside", aside, "err", cause)
	return nil
}

// checkMetaSnapshots finds a meta group that could not start from its snapshot.
func (n *node) checkMetaSnapshots() error {
	name, err := raftgroup.CheckSnapshots(n.logger, filepath.Join(n.cfg.Node.Data, "meta"), n.log.Group(meta.Group), func(name string, err error) {
		n.sys.found.note(kindSnapshot, fmt.Sprintf("snapshot %s of the meta group is damaged, but the state can be recovered from the log: %v", name, err))
	})
	if name != "" {
		return &damageError{fmt.Errorf("snapshot %s of the meta group: %w", name, err)}
	}
	return err
}

// alive reports whether an incarnation of a node runs as far as this node can
// tell; another one is not let in then.
func (n *node) alive(peer string) bool {
	if n.mux.Connected(peer) {
		return true
	}
	for _, m := range n.gossip.Members() {
		if m.Peer == peer && m.State == gossip.Alive {
			return true
		}
	}
	return false
}

// joinWarnEvery spaces the warnings of a node that waits to be let in.
const joinWarnEvery = 10 * time.Second

// joinQuickly is longer than a node takes to join where nothing is wrong, a new cluster for example.
const joinQuickly = 5 * time.Second

// wait is why a node is no member yet, and from when on that is an alarm.
type wait struct {
	why  string
	told time.Time
}

// join makes this node a member, however long that takes.
func (n *node) join(ctx context.Context, self meta.Node) error {
	n.waiting.Store(&wait{"no quorum of the meta group has responded yet", time.Now().Add(joinQuickly)})
	defer n.waiting.Store(nil)
	said := time.Time{}
	return n.meta.Join(ctx, self, func(err error) {
		n.waiting.Store(&wait{obs.OneLine(err.Error()), time.Now()})
		if time.Since(said) > joinWarnEvery {
			said = time.Now()
			n.logger.Warn("waiting to replace an earlier incarnation", "peer", n.identity.Peer(), "err", err)
		}
	})
}

// clusterExists reports whether this node has heard of a cluster to be part of.
func (n *node) clusterExists() bool {
	if n.identity.ClusterID() != "" {
		return true
	}
	for _, m := range n.gossip.Members() {
		if m.ClusterID != "" {
			return true
		}
	}
	return false
}

// complete implements shard.Deps.Complete.
func (n *node) complete(id telemetry.ShardID, upTo uint64) bool {
	return n.stores.files == nil || n.stores.files.Complete(id, upTo)
}
