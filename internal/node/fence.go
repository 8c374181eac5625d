package node

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/sluice-iot/sluice/cluster/fencing"
	"github.com/sluice-iot/sluice/cluster/gossip"
	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/cluster/mux"
	holdstate "github.com/sluice-iot/sluice/internal/features/hold/state"
	"github.com/sluice-iot/sluice/internal/lib/vfs"
	"github.com/sluice-iot/sluice/telemetry"
)

// fence connects package fencing to the rest of the node.
type fence struct {
	*fencing.Fence
	stopped *meta.Stopped // the meta group as the data directory had it at the start
	open    atomic.Bool   // stopped, the meta group and the shard host are set
}

// errFenced ends the run of a node that a peer has rejected after it was admitted. The next run finds out what follows.
var errFenced = fmt.Errorf("a peer has seen a later state of this node: %w", errRestart)

// openFence records this start in the log. It comes before the first connection.
func (n *node) openFence() (err error) {
	n.fence.Fence, err = fencing.Open(n.logger, fencing.Config{
		Node: string(n.identity.Node()), Peer: n.identity.Peer(), Addr: n.cfg.Cluster.reachedAt(), Joined: n.identity.Joined(),
	}, fencing.Deps{
		Store: n.log.Group(meta.Group), Position: n.log.Position, Full: n.log.Full,
		Serving: func() bool { return n.joined.Load() != nil && n.meta.Leader() != "" },
		View:    n.viewWithout, Fenced: func() { n.fail(errFenced) },
	})
	return err
}

// admit implements mux.Config.Admit.
func (n *node) admit(c *mux.Contact) (uint64, error) {
	contact := fencing.Contact{Peer: c.Peer, Dialed: c.Dialed, Visitor: c.Visitor, Send: c.Send, Receive: c.Receive}
	for _, e := range c.Established() {
		contact.Established = append(contact.Established, fencing.Connection(e))
	}
	return n.fence.Admit(&contact)
}

// runFence exchanges log positions with the peers until stop is called.
func (n *node) runFence(ctx context.Context) (stop func()) {
	n.mux.Handle(frameMark, func(from string, _ uint32, body []byte, reply func([]byte, error)) {
		reply(nil, n.fence.Observe(from, body))
	})
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() {
		n.fence.Run(ctx, func(mark []byte) {
			for _, peer := range n.gossip.Peers() {
				if n.mux.Connected(peer) {
					_ = n.mux.Send(peer, frameMark, 0, mark) // the next mark or handshake replaces a lost one
				}
			}
		})
	})
	return func() {
		cancel()
		running.Wait()
	}
}

// awaitAdmission returns when the peers have accepted this process and its data directory. Until then it has no connection
// that carries frames.
func (n *node) awaitAdmission(ctx context.Context) error {
	n.fence.open.Store(true)
	self, stopped := n.identity.Peer(), n.fence.stopped
	resumed, err := n.fence.Await(ctx, fencing.Cluster{
		Members: len(stopped.State.Nodes), NeedsPeers: n.identity.Joined() && !stopped.Alone(self),
		Peers: n.gossip.Peers, Probe: n.mux.Probe,
		Alive: func(peer string) bool {
			return slices.ContainsFunc(n.gossip.Members(), func(m gossip.Member) bool { return m.Peer == peer && m.State == gossip.Alive })
		},
		Withdraw: func() {
			if err := n.gossip.Close(); err != nil {
				n.logger.Warn("cannot stop gossip on duplicate node", "err", err)
			}
		},
	})
	var stale *fencing.StaleError
	switch {
	case errors.As(err, &stale):
		if stale.Diverged {
			n.noteLoss(fmt.Sprintf("node %s is rebuilt: %v. Data that was acknowledged after that copy was made is lost; the old files are kept in %s/damaged-%s, and `sluice archive restore --dir` recovers the readings in its store/",
				n.identity.Node(), stale, n.cfg.Node.Data, n.identity.Incarnation()))
		}
		return &damageError{err}
	case errors.Is(err, fencing.ErrRetry):
		return fmt.Errorf("%w: %w", err, errRestart)
	case err != nil:
		return err
	case resumed:
		text := fmt.Sprintf("node %s resumed from an older copy of its data directory, because there is no quorum without it: data that was acknowledged after the copy was made is lost unless another replica has it", n.identity.Node())
		n.sys.found.note(kindLog, text)
		n.noteLoss(text)
	}
	for _, peer := range n.gossip.Peers() {
		n.mux.Connect(peer)
	}
	return nil
}

// viewWithout implements fencing.Deps.View.
func (n *node) viewWithout(peer string) *fencing.View {
	if !n.fence.open.Load() {
		return nil
	}
	st := n.meta.State()
	if st.Version < n.fence.stopped.State.Version { // no leader has confirmed the log yet
		st = n.fence.stopped.State
	}
	self := n.identity.Peer()
	if _, member := st.ByPeer(self); !member {
		return nil
	}
	v := &fencing.View{Version: st.Version, Led: n.joined.Load() != nil}
	for _, other := range st.Nodes {
		v.Members = append(v.Members, other.Peer())
		if other.Peer() != peer && (other.Peer() == self || n.mux.Connected(other.Peer())) {
			v.Connected = append(v.Connected, other.Peer())
		}
	}
	quorum := func(voters []string) bool {
		all := len(voters)
		return !slices.Contains(voters, peer) || 2*len(slices.DeleteFunc(voters, func(p string) bool { return !slices.Contains(v.Connected, p) })) > all
	}
	led := func(leader string) bool { return leader != "" && leader != peer }
	v.Quorum, v.Led = quorum(n.meta.Voters()), v.Led && led(n.meta.Leader())
	for id, p := range st.Table {
		replicas := st.PeersOf(p.Replicas)
		if leader, here := n.host.Leader(telemetry.ShardID(id)); slices.Contains(replicas, peer) && slices.Contains(replicas, self) {
			v.Led = v.Led && here && led(leader)
		}
		v.Quorum = v.Quorum && quorum(replicas)
	}
	return v
}

// lossFile holds the alarm about a rollback that may have lost acknowledged data, so that it outlasts the process.
const lossFile = "rollback.alarm"

func (n *node) noteLoss(text string) {
	err := vfs.ReplaceFile(filepath.Join(n.cfg.Node.Data, lossFile), []byte(text), 0o640)
	if err = errors.Join(err, n.deferHold(holdstate.Rollback)); err != nil {
		n.logger.Error("acknowledged data may be lost, and the alarm cannot be stored", "alarm", text, "err", err)
	}
}

func (n *node) lossAlarms() []string {
	path := filepath.Join(n.cfg.Node.Data, lossFile)
	text, err := os.ReadFile(path)
	if err != nil {
		return nil
	}
	return []string{fmt.Sprintf("%s; remove %s to clear this alarm", text, path)}
}
