package meta

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/sluice-iot/sluice/cluster/placement"
	"github.com/sluice-iot/sluice/internal/lib/feature"
)

// InitSpec is the cluster to make.
type InitSpec struct {
	ClusterID string // random when empty
	Shards    uint32 // see BeginResize
	Replicas  int    // wanted per shard; a smaller cluster has fewer until it grows
	Nodes     []Node // this node among them
	// Settings are there from the first entry on. All nodes have to be of this version for that; ErrFeature if not.
	Settings map[string]Documents
	Past     Past // only with Settings
	// Defaults are further kinds of Settings.
	Defaults map[string]Documents
}

// Validate reports every problem at once.
func (s InitSpec) Validate() error {
	var errs []error
	if s.Shards < 1 || uint64(s.Shards)+uint64(s.Past.Merged) > ShardsMax {
		errs = append(errs, fmt.Errorf("%d shards: choose 1 to 4096", s.Shards))
	}
	if s.Replicas < 1 || s.Replicas > ReplicasMax {
		errs = append(errs, fmt.Errorf("%d replicas: choose 1 to %d", s.Replicas, ReplicasMax))
	}
	for i, n := range s.Nodes {
		if r := validNode(n); r.Code != codeOK {
			errs = append(errs, r.err())
		}
		if slices.ContainsFunc(s.Nodes[:i], func(o Node) bool { return o.ID == n.ID }) {
			errs = append(errs, fmt.Errorf("node %s is listed twice", n.ID))
		}
	}
	return errors.Join(errs...)
}

// statusTimeout is how long one node may take to say how it is.
const statusTimeout = time.Second

// Init makes the cluster: it bootstraps the group with this node as its only
// voter and commits registry and table in one entry. It returns when that is
// applied here; the leader then adds the other nodes as they can be reached (see
// Members and Voters).
//
// It is run once, on one node, by explicit request. On a node that has state, or
// when one of the nodes says that it belongs to a cluster, it returns
// ErrInitialized. After a crash in the middle it may be run again on the same
// node.
func (m *Meta) Init(ctx context.Context, spec InitSpec) error {
	m.initLock.Lock()
	defer m.initLock.Unlock()
	level, err := m.checkInit(ctx, spec)
	if err != nil {
		return fmt.Errorf("initialise cluster: %w", err)
	}
	if level < feature.Minimum {
		return fmt.Errorf("initialise cluster: %w", ErrOldRelease)
	}
	if spec.Settings != nil && level < FeatureLevel {
		return fmt.Errorf("initialise cluster: a node is unreachable or runs an earlier version: %w", ErrFeature)
	}
	if len(spec.Defaults) > 0 {
		settings := maps.Clone(spec.Defaults)
		maps.Copy(settings, spec.Settings)
		spec.Settings = settings
	}
	if spec.ClusterID == "" {
		spec.ClusterID = rand.Text()
	}
	if err := m.bootstrap(); err != nil {
		return fmt.Errorf("initialise cluster: %w", err)
	}
	nodes := make([]placement.Node, len(spec.Nodes))
	for i, n := range spec.Nodes {
		nodes[i] = placement.Node{ID: n.ID, Zone: n.Zone}
	}
	err = m.proposeHere(ctx, initCluster{
		ClusterID: spec.ClusterID,
		Shards:    spec.Shards,
		Replicas:  spec.Replicas,
		Nodes:     spec.Nodes,
		Table:     placement.Seed(nodes, spec.Shards+spec.Past.Merged, spec.Replicas),
		Feature:   level,
		Settings:  spec.Settings,
		Past:      spec.Past,
	})
	if err != nil {
		return fmt.Errorf("initialise cluster: %w", err)
	}
	m.logger.Info("cluster initialised", "cluster", spec.ClusterID, "shards", spec.Shards, "nodes", len(spec.Nodes))
	rouse(m.wake)
	return nil
}

// proposeHere commits a command in this node's own group: Init must not end up in
// another node's.
func (m *Meta) proposeHere(ctx context.Context, c Command) error {
	entry, err := encodeCommand(c)
	if err != nil {
		return err
	}
	for {
		err := errNoLeader
		if m.IsLeader() {
			var r result
			if r, err = m.applyHere(ctx, entry); err == nil {
				return r.err()
			}
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("%w (last attempt: %w)", ctx.Err(), err)
		case <-m.closing:
			return ErrClosed
		case <-time.After(retryPause):
		}
	}
}

// checkInit also returns the feature level of the nodes, as far as they answer.
func (m *Meta) checkInit(ctx context.Context, spec InitSpec) (level uint32, err error) {
	if err := spec.Validate(); err != nil {
		return 0, err
	}
	if m.cfg.ClusterID != "" {
		return 0, fmt.Errorf("%w (this data directory belongs to cluster %s)", ErrInitialized, m.cfg.ClusterID)
	}
	if id := m.State().ClusterID; id != "" {
		return 0, fmt.Errorf("%w (as %s)", ErrInitialized, id)
	}
	if !slices.ContainsFunc(spec.Nodes, func(n Node) bool { return n.Peer() == m.cfg.Peer }) {
		return 0, fmt.Errorf("%w: this node (%s) is not among the nodes", ErrInvalid, m.cfg.Peer)
	}
	level = FeatureLevel
	for _, n := range spec.Nodes {
		if n.Peer() == m.cfg.Peer {
			continue
		}
		s, err := m.askStatus(ctx, n.Peer())
		if err == nil && s.ClusterID != "" {
			return 0, fmt.Errorf("%w (node %s belongs to cluster %s)", ErrInitialized, n.ID, s.ClusterID)
		}
		if err == nil { // an older one that is late is refused when it registers
			level = min(level, s.Feature)
		}
	}
	return level, nil
}

// bootstrap gives raft its first configuration. Where an earlier Init died
// behind this step, that configuration is found and kept.
func (m *Meta) bootstrap() error {
	self := raft.Server{ID: raft.ServerID(m.cfg.Peer), Address: raft.ServerAddress(m.cfg.Peer)}
	r := m.raft()
	err := r.BootstrapCluster(raft.Configuration{Servers: []raft.Server{self}}).Error()
	if errors.Is(err, raft.ErrCantBootstrap) {
		if members := m.Members(); len(members) == 1 && members[0] == m.cfg.Peer {
			return nil
		}
		return fmt.Errorf("%w (this node already has meta group state)", ErrInitialized)
	}
	if err != nil {
		return fmt.Errorf("bootstrap meta group: %w", err)
	}
	r.Campaign() // nobody else could
	return nil
}

// replacePause is how long a new incarnation waits while its predecessor is
// still heard of.
const replacePause = time.Second

// Join registers this node through any contact. It waits until a cluster exists, and
// returns when the node is a member, its State shows that, and the State is as new as
// WaitReady promises. Call it at every start: for a known node it only updates addresses.
//
// If the node id is registered with another incarnation, the data directory of that one is
// gone. This node then replaces it, as soon as the other is no longer running; until then
// progress is told the reason for waiting. ErrEvicted is returned at once.
func (m *Meta) Join(ctx context.Context, self Node, progress func(error)) error {
	if self.Peer() != m.cfg.Peer {
		return fmt.Errorf("join cluster: %w: node %s is not this peer (%s)", ErrInvalid, self.Peer(), m.cfg.Peer)
	}
	for {
		r, err := m.propose(ctx, RegisterNode{Node: self})
		if errors.Is(err, ErrIncarnation) && r.Registered != "" {
			m.logger.Warn("node id is registered with an earlier data directory, replacing it", "old", r.Registered, "peer", m.cfg.Peer)
			_, err = m.propose(ctx, ReplaceNode{Node: self, Old: r.Registered})
		}
		if err == nil {
			break
		}
		if !errors.Is(err, ErrAlive) && !errors.Is(err, ErrIncarnation) {
			return fmt.Errorf("join cluster: %w", err)
		}
		progress(err)
		select {
		case <-ctx.Done():
			return fmt.Errorf("join cluster: %w (%w)", err, ctx.Err())
		case <-m.closing:
			return ErrClosed
		case <-time.After(replacePause):
		}
	}
	for {
		changed := m.Watch()
		if _, ok := m.State().ByPeer(m.cfg.Peer); ok {
			return m.WaitReady(ctx)
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return fmt.Errorf("join cluster: registered, but the leader has not sent its state: %w", ctx.Err())
		case <-m.closing:
			return ErrClosed
		}
	}
}

func (m *Meta) askStatus(ctx context.Context, peer string) (status, error) {
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	r, err := m.ask(ctx, peer, opStatus, 0, nil)
	if err != nil {
		return status{}, err
	}
	if r.Status == nil {
		return status{}, fmt.Errorf("query %s: response has no status", peer)
	}
	return *r.Status, nil
}
