package meta

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/sluice-iot/sluice/cluster/raftgroup"
	"github.com/sluice-iot/sluice/internal/lib/retry"
)

const (
	// retryPause separates attempts while there is no leader: a tenth of the
	// time a planned fail-over takes.
	retryPause = 25 * time.Millisecond
	// retryPauseMax keeps a node without a cluster from asking in a tight loop.
	retryPauseMax = 500 * time.Millisecond
)

// Propose commits a command and returns when it is applied on the leader; this
// node's State may show it a little later (see Sync). It retries until ctx ends
// while there is no leader or no cluster yet. A refusal of the group comes back as one of the
// sentinels of this package; every other error means that the outcome is
// unknown, and proposing the same command again is safe.
func (m *Meta) Propose(ctx context.Context, c Command) error {
	_, err := m.propose(ctx, c)
	return err
}

// NextEpoch hands out the next origin epoch of this node: greater than every one
// before, over restarts and incarnations, and never handed out twice.
func (m *Meta) NextEpoch(ctx context.Context) (uint64, error) {
	return m.nextEpoch(ctx, 0)
}

// NextEpochAt is NextEpoch with the seconds since 1970 as a lower bound. The counter is part of the meta group's log,
// and goes back with it when disks are rolled back; the time does not. A wrong clock does no harm: the counter
// still increases.
func (m *Meta) NextEpochAt(ctx context.Context, now time.Time) (uint64, error) {
	return m.nextEpoch(ctx, uint64(max(now.Unix(), 0)))
}

func (m *Meta) nextEpoch(ctx context.Context, floor uint64) (uint64, error) {
	r, err := m.propose(ctx, nextEpoch{Peer: m.cfg.Peer, Min: floor})
	if err != nil {
		return 0, fmt.Errorf("allocate origin epoch: %w", err)
	}
	return r.Epoch, nil
}

func (m *Meta) propose(ctx context.Context, c Command) (result, error) {
	if m.State().tooEarly(c) {
		return result{}, ErrFeature
	}
	entry, err := encodeCommand(c)
	if err != nil {
		return result{}, err
	}
	var last error
	for pause := retryPause; ; pause = retry.Next(pause, retryPause, retryPauseMax) {
		r, err := m.attempt(ctx, entry)
		if err == nil && r.Code > codeNotInitialized {
			m.metrics.proposals.WithLabelValues("refused").Inc()
			return r, r.err()
		}
		if err == nil && r.Code == codeOK {
			m.metrics.proposals.WithLabelValues("committed").Inc()
			return r, nil
		}
		if last = err; err == nil {
			last = r.err()
		}
		select {
		case <-ctx.Done():
			m.metrics.proposals.WithLabelValues("abandoned").Inc()
			return result{}, fmt.Errorf("propose to meta group: %w (last attempt: %w)", ctx.Err(), last)
		case <-m.closing:
			return result{}, ErrClosed
		case <-time.After(pause):
		}
	}
}

// attempt applies the entry here, or asks the leader, or, where none is known,
// every contact in turn.
func (m *Meta) attempt(ctx context.Context, entry []byte) (result, error) {
	if m.IsLeader() {
		return m.applyHere(ctx, entry)
	}
	if leader := m.Leader(); leader != "" && leader != m.cfg.Peer {
		return m.ask(ctx, leader, opPropose, 1, entry)
	}
	r, err := result{Code: codeNoLeader}, error(nil)
	for _, peer := range m.contacts() {
		r, err = m.ask(ctx, peer, opPropose, 0, entry)
		if err == nil && (r.Code == codeOK || r.Code > codeNotInitialized) {
			return r, nil
		}
	}
	return r, err // of the last contact: all of them ask for patience
}

// contacts lists the peers that may know the leader: those raft knows, and those
// gossip knows.
func (m *Meta) contacts() []string {
	peers := m.Members()
	if m.deps.Contacts != nil {
		peers = append(peers, m.deps.Contacts()...)
	}
	slices.Sort(peers)
	peers = slices.Compact(peers)
	return slices.DeleteFunc(peers, func(p string) bool { return p == m.cfg.Peer })
}

func (m *Meta) applyHere(ctx context.Context, entry []byte) (result, error) {
	if r := m.judge(ctx, entry); r.Code != codeOK {
		return r, nil
	}
	replica := m.raft()
	f := replica.Apply(entry, forwardTimeout)
	err := replica.Await(ctx, f)
	if replica.Took(err); err != nil {
		return result{}, m.raftError(err)
	}
	r, ok := f.Response().(result)
	if !ok {
		return result{}, fmt.Errorf("apply to meta group: unexpected response %T", f.Response())
	}
	return r, nil
}

// judge refuses, before it is in the log, what the leader knows better than the state:
// what nodes of an earlier version could not read, a node of such a version where later
// commands are in use, and the replacement of an incarnation that runs. The last is a
// precaution against two nodes with one id; if it errs, raft still counts every voter once.
func (m *Meta) judge(ctx context.Context, entry []byte) result {
	if limit := m.cfg.EntryBytesMax; limit > 0 && len(entry) > limit { // a leader that fails to store an entry steps down
		const mib = 1 << 20
		return refuse(codeInvalid, "the change has %d bytes, but the log takes at most %d, which is half a segment: set wal.segment_mib to at least %d on all nodes, or change less at a time",
			len(entry), limit, 2*len(entry)/mib+2)
	}
	c, err := decodeCommand(entry)
	if err != nil {
		return refuse(codeInvalid, "%v", err)
	}
	s := m.State()
	if s.tooEarly(c) {
		return result{Code: codeFeature}
	}
	switch c := c.(type) {
	case RegisterNode:
		if s.Feature == 0 || c.Node.Peer() == m.cfg.Peer {
			break
		}
		if its, err := m.askStatus(ctx, c.Node.Peer()); err == nil && its.Feature < min(s.Feature, FeatureLevel) {
			return refuse(codeInvalid, "node %s runs an earlier version than the cluster needs: it supports feature level %d, but the cluster is newer, at level %d, and cannot be downgraded: start it with the same release as the other nodes", c.Node.ID, its.Feature, s.Feature)
		}
	case ReplaceNode:
		if m.deps.Alive != nil && s.Nodes[c.Node.ID].Peer() == c.Old && m.deps.Alive(c.Old) {
			return refuse(codeAlive, "peer %s", c.Old)
		}
	}
	return result{}
}

// raftError says what an error of raft means to a proposer. One that is closed is opened again, unless
// the whole group is closed.
func (m *Meta) raftError(err error) error {
	switch {
	case errors.Is(err, raft.ErrRaftShutdown), errors.Is(err, raftgroup.ErrClosed):
		select {
		case <-m.closing:
			return ErrClosed
		default:
			return fmt.Errorf("%w: %w", errNoLeader, err)
		}
	case errors.Is(err, raft.ErrNotLeader), errors.Is(err, raft.ErrLeadershipLost), errors.Is(err, raft.ErrLeadershipTransferInProgress):
		return fmt.Errorf("%w: %w", errNoLeader, err)
	default:
		return err
	}
}

// ask sends a request to one peer and waits for its answer.
func (m *Meta) ask(ctx context.Context, peer string, op byte, hops byte, body []byte) (result, error) {
	ctx, cancel := context.WithTimeout(ctx, forwardTimeout)
	defer cancel()
	b, err := m.deps.Forwarder.Forward(ctx, peer, append([]byte{wireVersion, op, hops}, body...))
	if err != nil {
		return result{}, fmt.Errorf("forward to %s: %w", peer, err)
	}
	if err := checkAnswer(peer, b); err != nil {
		return result{}, err
	}
	var r result
	if err := json.Unmarshal(b[1:], &r); err != nil {
		return result{}, fmt.Errorf("decode response from %s: %w", peer, err)
	}
	return r, nil
}

// Sync returns when State shows every command that was acknowledged, to anyone,
// before Sync was called.
func (m *Meta) Sync(ctx context.Context) error {
	for {
		version, err := m.latest(ctx)
		if err == nil {
			return m.waitFor(ctx, version)
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("sync with meta group: %w (last attempt: %w)", ctx.Err(), err)
		case <-m.closing:
			return ErrClosed
		case <-time.After(retryPause):
		}
	}
}

// latest is the version of a state with every command that has been acknowledged so far.
func (m *Meta) latest(ctx context.Context) (uint64, error) {
	if r := m.raft(); r.State() == raft.Leader {
		err := r.CatchUp(ctx)
		if err == nil {
			err = r.Verify()
		}
		if err != nil {
			return 0, fmt.Errorf("%w: %w", errNoLeader, err)
		}
		return m.State().Version, nil
	}
	leader := m.Leader()
	if leader == "" || leader == m.cfg.Peer {
		return 0, errNoLeader
	}
	r, err := m.ask(ctx, leader, opSync, 1, nil)
	if err == nil {
		err = r.err()
	}
	if err == nil && r.Status == nil {
		err = fmt.Errorf("response from %s has no status", leader)
	}
	if err != nil {
		return 0, err
	}
	return r.Status.Version, nil
}

func (m *Meta) waitFor(ctx context.Context, version uint64) error {
	for {
		changed := m.Watch()
		have := m.State().Version
		if have >= version {
			return nil
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("wait for version %d of the meta state, have %d: %w", version, have, ctx.Err())
		case <-m.closing:
			return ErrClosed
		case <-changed:
		}
	}
}

// WaitReady returns when the cluster is initialised and State shows everything
// that was acknowledged before the call. It fails at once when this node cannot
// be part of the cluster: ErrEvicted, ErrOtherCluster.
func (m *Meta) WaitReady(ctx context.Context) error {
	for {
		changed := m.Watch()
		s := m.State()
		if s.Initialized() {
			break
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return fmt.Errorf("wait for meta group: %w (%w)", ctx.Err(), ErrNotInitialized)
		case <-m.closing:
			return ErrClosed
		}
	}
	if err := m.admissible(); err != nil {
		return err
	}
	if err := m.Sync(ctx); err != nil {
		return err
	}
	return m.admissible()
}

func (m *Meta) admissible() error {
	s := m.State()
	if m.cfg.ClusterID != "" && s.ClusterID != m.cfg.ClusterID {
		return fmt.Errorf("%w (directory: %s, group: %s)", ErrOtherCluster, m.cfg.ClusterID, s.ClusterID)
	}
	if s.Evicted[m.cfg.Peer] {
		return fmt.Errorf("%w (peer %s)", ErrEvicted, m.cfg.Peer)
	}
	return nil
}
