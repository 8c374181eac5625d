package access

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/lib/retry"
	"github.com/sluice-iot/sluice/internal/lib/slowlock"
	"github.com/sluice-iot/sluice/internal/lib/vfs"
)

// Cluster is a node's view of its cluster. Methods without a context do not block.
type Cluster interface {
	// Document returns this node's replica of the limit, or "".
	Document() string
	// Founder reports whether this node was named when the cluster was created.
	Founder() bool
	// Peers asks the connected nodes that belong to a cluster, and also returns how many those are.
	Peers(ctx context.Context) (reports []Node, asked int)
	// Leads reports whether this node is the meta leader.
	Leads() bool
	// All returns the reports of all registered nodes, or nil if one is missing.
	All(ctx context.Context) []Node
	// Replace commits and audits a document, unless the previous one has changed.
	Replace(ctx context.Context, previous string, next Limit) error
}

// Config describes a node.
type Config struct {
	Dir        string    // the data directory
	Configured rbac.Role // http.auth.anonymous, or its default
	Unnamed    bool      // the configuration names no role, so a declared limit replaces Configured
	New        bool      // the data directory belongs to no cluster yet
}

// Keeper determines the role of unauthenticated requests to one node. It is safe for concurrent use.
type Keeper struct {
	cfg     Config
	cluster Cluster
	settled atomic.Bool // the replica has been current since the start
	stored  atomic.Pointer[Limit]
	parsed  atomic.Pointer[document]
	storing slowlock.Mutex
}

type document struct {
	text  string
	limit Limit
}

const (
	// deriveEvery matters only while this node's configuration differs from the limit.
	deriveEvery  = 2 * time.Second
	inheritEvery = 200 * time.Millisecond
)

// NewKeeper reads the stored limit.
func NewKeeper(cfg Config, cluster Cluster) *Keeper {
	k := &Keeper{cfg: cfg, cluster: cluster}
	k.stored.Store(new(Stored(cfg.Dir)))
	k.parsed.Store(&document{limit: Parse("")})
	return k
}

func (k *Keeper) document() *document {
	d := k.parsed.Load()
	if text := k.cluster.Document(); text != d.text {
		d = &document{text, Parse(text)}
		k.parsed.Store(d)
	}
	return d
}

// Report returns what this node knows without asking its peers.
func (k *Keeper) Report() Node {
	settled := k.Settled()
	declared := k.Declared() // before the limit, so that a concurrent declaration cannot widen the previous one
	d := k.document()
	limit := d.limit.Anonymous
	if !settled || d.text == "" {
		limit = intersect(limit, k.stored.Load().Anonymous)
	}
	if k.cfg.Unnamed && declared {
		return Node{Configured: rbac.Admin, Limit: limit}
	}
	return Node{Configured: k.cfg.Configured, Limit: limit}
}

// Declared reports whether an administrator has set the limit.
func (k *Keeper) Declared() bool {
	d := k.document()
	if !k.Settled() || d.text == "" {
		return k.stored.Load().Declared
	}
	return d.limit.Declared
}

// Settled reports whether the node no longer asks its peers.
func (k *Keeper) Settled() bool { return k.settled.Load() }

func (k *Keeper) joining() bool { return k.cfg.New && !k.cluster.Founder() }

// Anonymous returns the role of an unauthenticated request. Before Settle, it may wait for peers.
func (k *Keeper) Anonymous(ctx context.Context) rbac.Role {
	settled := k.Settled()
	role := k.Report().Granted()
	if settled || role == rbac.None {
		return role
	}
	peers, asked := k.cluster.Peers(ctx)
	if asked > 0 && k.joining() {
		role = intersect(role, widest(peers))
	}
	for _, peer := range peers {
		role = intersect(role, peer.Limit)
	}
	return role
}

// Settle declares that the replica is current.
func (k *Keeper) Settle() { k.settled.Store(true) }

// Inherit is Settle for a new node. It must succeed before the data directory records its cluster.
func (k *Keeper) Inherit(ctx context.Context) error {
	for k.joining() && k.document().text == "" {
		if peers, _ := k.cluster.Peers(ctx); len(peers) > 0 {
			if err := k.store(Limit{Anonymous: widest(peers)}); err != nil {
				return err
			}
			break
		}
		if !retry.Wait(ctx, inheritEvery) {
			return ctx.Err()
		}
	}
	k.Settle()
	return k.Save()
}

// Save copies the document to the data directory. It ignores the outdated documents that a start replays.
func (k *Keeper) Save() error {
	k.storing.Lock()
	defer k.storing.Unlock()
	if !k.Settled() || k.document().text == "" {
		return nil
	}
	return k.store(k.document().limit)
}

func (k *Keeper) store(l Limit) error {
	if l == *k.stored.Load() {
		return nil
	}
	if err := vfs.ReplaceFile(filepath.Join(k.cfg.Dir, File), []byte(l.Text()), 0o600); err != nil {
		return fmt.Errorf("store the limit of anonymous access: %w", err)
	}
	k.stored.Store(&l)
	return nil
}

// Run derives the limit while this node leads, and retries Save, until ctx ends.
func (k *Keeper) Run(ctx context.Context, logger *slog.Logger) {
	for {
		if err := errors.Join(k.Save(), k.derive(ctx)); err != nil && ctx.Err() == nil {
			logger.Warn("cannot record the limit of anonymous access", "err", err)
		}
		if !retry.Wait(ctx, deriveEvery) {
			return
		}
	}
}

func (k *Keeper) derive(ctx context.Context) error {
	d := k.document()
	current := d.limit.Anonymous
	agrees := k.cfg.Configured == current && k.Report().Granted() == current
	if d.limit.Declared || agrees || !k.cluster.Leads() {
		return nil
	}
	nodes := k.cluster.All(ctx)
	if len(nodes) == 0 {
		return nil
	}
	if next := derive(current, nodes); next != current {
		return k.cluster.Replace(ctx, d.text, Limit{Anonymous: next})
	}
	return nil
}
