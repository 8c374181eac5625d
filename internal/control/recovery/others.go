package recovery

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"syscall"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/cluster/mux"
	"github.com/sluice-iot/sluice/telemetry"
)

// answerMax is how long the other nodes may take to say that they run.
const answerMax = 2 * time.Second

// others is what a stopped node hears from those that run.
type others struct {
	runs map[string]bool // peers that answer
	// bare are their replicas without an entry: they wait for a leader that has some.
	bare map[replicaAt]bool
}

type replicaAt struct {
	peer  string
	shard telemetry.ShardID
}

// registryResolver finds peers by the meta state alone.
type registryResolver struct{ st *meta.State }

// Resolve implements mux.Resolver.
func (r registryResolver) Resolve(peer string) (string, error) {
	n, ok := r.st.ByPeer(peer)
	if !ok {
		return "", fmt.Errorf("%s is not registered", peer)
	}
	return n.Mux, nil
}

// askOthers finds the nodes that run with the data directories that the registry knows. A new node
// with the same id and address is another peer, and does not count.
func (s *stopped) askOthers(ctx context.Context) (out others, err error) {
	l, err := net.Listen("tcp", "127.0.0.1:0") // nobody knows it
	if err != nil {
		return out, fmt.Errorf("discover other nodes: %w", err)
	}
	var heard unreached
	cfg := s.Mux
	cfg.Self, cfg.ClusterID, cfg.Listener, cfg.Dial = s.Identity.Peer(), s.Identity.ClusterID(), l, heard.dial
	m, err := mux.New(s.Logger, prometheus.NewRegistry(), cfg, registryResolver{s.meta.State})
	if err != nil {
		return out, fmt.Errorf("discover other nodes: %w", err)
	}
	m.Subscribe(heard.observe)
	ctx, cancel := context.WithTimeout(ctx, answerMax)
	defer cancel()
	out.runs = s.connect(ctx, m, &heard)
	out.bare = s.bareReplicas(ctx, m, out.runs)
	return out, errors.Join(heard.evicted(), m.Close())
}

// unreached is what is heard of nodes that cannot be connected.
type unreached struct {
	mu    sync.Mutex
	addrs map[string]bool  // nobody listens there
	peers map[string]error // somebody else does, or does not want us
}

func (u *unreached) dial(ctx context.Context, addr string) (net.Conn, error) {
	var d net.Dialer
	c, err := d.DialContext(ctx, "tcp", addr)
	if errors.Is(err, syscall.ECONNREFUSED) {
		u.mu.Lock()
		defer u.mu.Unlock()
		if u.addrs == nil {
			u.addrs = map[string]bool{}
		}
		u.addrs[addr] = true
	}
	return c, err
}

func (u *unreached) observe(e mux.Event) {
	if e.Kind != mux.Refused {
		return
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.peers == nil {
		u.peers = map[string]error{}
	}
	u.peers[e.Peer] = e.Err
}

// final reports whether a node will not answer as the peer that it was.
func (u *unreached) final(n *meta.Node) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.addrs[n.Mux] || u.peers[n.Peer()] != nil
}

// evicted is an error if the cluster has gone on without this node.
func (u *unreached) evicted() error {
	u.mu.Lock()
	defer u.mu.Unlock()
	for peer, err := range u.peers {
		if refused := (*mux.RefusedError)(nil); errors.As(err, &refused) && refused.Evicted {
			return fmt.Errorf("the cluster has continued without this node, according to %s: %w", peer, meta.ErrEvicted)
		}
	}
	return nil
}

// connect returns the peers that can be reached, as soon as that is known of all.
func (s *stopped) connect(ctx context.Context, m *mux.Mux, heard *unreached) map[string]bool {
	runs := map[string]bool{}
	for open := true; open && ctx.Err() == nil; {
		open = false
		for _, n := range s.meta.State.Nodes {
			if n.ID == s.Identity.Node() {
				continue
			}
			if m.Connect(n.Peer()); m.Connected(n.Peer()) {
				runs[n.Peer()] = true
			}
			open = open || !runs[n.Peer()] && !heard.final(&n)
		}
		if open {
			select {
			case <-ctx.Done():
			case <-time.After(20 * time.Millisecond):
			}
		}
	}
	return runs
}

// bareReplicas asks about the shards that are not here. One that does not answer counts as whole.
func (s *stopped) bareReplicas(ctx context.Context, m *mux.Mux, runs map[string]bool) map[replicaAt]bool {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), replicasMax) // the connections may have taken all the time
	defer cancel()
	bare := map[replicaAt]bool{}
	for _, sh := range s.shards {
		if sh.Whole() {
			continue
		}
		for _, id := range s.meta.State.Table[sh.Shard].Replicas {
			if peer := s.meta.State.Nodes[id].Peer(); runs[peer] && s.isBare(ctx, m, peer, sh.Shard) {
				bare[replicaAt{peer, sh.Shard}] = true
			}
		}
	}
	return bare
}

// replicasMax is how long nodes that have just started may take to open their replicas.
const replicasMax = 10 * time.Second

func (s *stopped) isBare(ctx context.Context, m *mux.Mux, peer string, id telemetry.ShardID) bool {
	for {
		open, last, err := s.Replica(ctx, m, peer, id)
		if err != nil || open {
			return err == nil && last == 0
		}
		select { // it is not open yet, and may have everything
		case <-ctx.Done():
			return false
		case <-time.After(20 * time.Millisecond):
		}
	}
}
