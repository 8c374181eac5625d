package noderpc

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"sync"

	"github.com/sluice-iot/sluice/cluster/mux"
)

// The kinds of frames. Bulk ones wait behind the replication of shards, urgent ones do not.
const (
	kindUrgent = mux.KindUrgent + 5
	kindBulk   = mux.KindApplication + 7
)

// runningMax bounds the requests of other nodes that a node works on at once.
const runningMax = 64

// ErrUnknown is for a request that the other node does not know.
var ErrUnknown = errors.New("the node runs an earlier version that does not support this request: upgrade that node")

// unknownText says so between nodes.
const unknownText = "method not known"

// Transport carries frames between nodes. It is implemented by *mux.Mux.
type Transport interface {
	Self() string // peer id of this node
	Handle(kind mux.Kind, h mux.Handler)
	Call(ctx context.Context, peer string, kind mux.Kind, group uint32, body []byte) ([]byte, error)
}

// Nodes is a node among the others.
type Nodes struct {
	logger    *slog.Logger
	transport Transport
	slots     chan struct{}
	ctx       context.Context // of the requests of others
	cancel    context.CancelFunc
	running   sync.WaitGroup

	mu      sync.RWMutex
	closed  bool
	methods map[string]handler
}

type handler func(ctx context.Context, request []byte) ([]byte, error)

// New begins to answer. Methods can be added at any time.
func New(logger *slog.Logger, t Transport) *Nodes {
	n := &Nodes{logger: logger, transport: t, slots: make(chan struct{}, runningMax), methods: map[string]handler{}}
	n.ctx, n.cancel = context.WithCancel(context.Background())
	t.Handle(kindUrgent, n.serve)
	t.Handle(kindBulk, n.serve)
	return n
}

// Close ends what runs for other nodes, and waits for it.
func (n *Nodes) Close() error {
	n.mu.Lock()
	n.closed = true
	n.mu.Unlock()
	n.cancel()
	n.running.Wait()
	return nil
}

// serve implements mux.Handler. A request is the name of the method, a zero byte and JSON.
func (n *Nodes) serve(_ string, _ uint32, body []byte, reply func([]byte, error)) {
	name, request, _ := bytes.Cut(body, []byte{0})
	n.mu.RLock()
	defer n.mu.RUnlock() // Close must not begin to wait before running is raised
	h, ok := n.methods[string(name)]
	if !ok {
		reply(nil, errors.New(unknownText))
		return
	}
	if n.closed {
		reply(nil, errors.New("the node is stopping"))
		return
	}
	select {
	case n.slots <- struct{}{}:
	default:
		reply(nil, mux.ErrBusy)
		return
	}
	n.running.Go(func() {
		defer func() { <-n.slots }()
		reply(h(n.ctx, request))
	})
}

// Method is a request that nodes answer, from Q to A.
type Method[Q, A any] struct {
	Name string
	Bulk bool // answers may be large
}

// Handle answers the method on this node from now on.
func (m Method[Q, A]) Handle(n *Nodes, answer func(context.Context, Q) (A, error)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.methods[m.Name] = func(ctx context.Context, request []byte) ([]byte, error) {
		var q Q
		if err := json.Unmarshal(request, &q); err != nil {
			return nil, fmt.Errorf("decode request %s: %w", m.Name, err)
		}
		a, err := answer(ctx, q)
		if err != nil {
			return nil, err
		}
		return json.Marshal(a)
	}
}

// Ask asks one node, which may be this one.
func (m Method[Q, A]) Ask(ctx context.Context, n *Nodes, peer string, q Q) (a A, err error) {
	request, err := json.Marshal(q)
	if err != nil {
		return a, fmt.Errorf("encode request %s: %w", m.Name, err)
	}
	response, err := n.call(ctx, peer, m.Name, m.Bulk, request)
	if err != nil {
		return a, err
	}
	if err := json.Unmarshal(response, &a); err != nil {
		return a, fmt.Errorf("decode response from %s to %s: %w", peer, m.Name, err)
	}
	return a, nil
}

func (n *Nodes) call(ctx context.Context, peer, name string, bulk bool, request []byte) ([]byte, error) {
	if peer == n.transport.Self() {
		n.mu.RLock()
		h, ok := n.methods[name]
		n.mu.RUnlock()
		if !ok {
			return nil, fmt.Errorf("this node is starting and cannot serve %s yet", name)
		}
		return h(ctx, request)
	}
	kind := kindUrgent
	if bulk {
		kind = kindBulk
	}
	response, err := n.transport.Call(ctx, peer, kind, 0, append(append([]byte(name), 0), request...))
	if remote := (*mux.RemoteError)(nil); errors.Is(err, mux.ErrNoHandler) || errors.As(err, &remote) && remote.Text == unknownText {
		return nil, fmt.Errorf("%w: %s", ErrUnknown, name)
	}
	return response, err
}

// Answer is what one of several nodes says.
type Answer[A any] struct {
	Peer  string
	Value A
	Err   error
}

// AskAll asks several nodes at once, and returns the answers in the order of peers when all have
// come or ctx has ended.
func (m Method[Q, A]) AskAll(ctx context.Context, n *Nodes, peers []string, q Q) []Answer[A] {
	out := make([]Answer[A], len(peers))
	var wg sync.WaitGroup
	for i, peer := range peers {
		wg.Go(func() {
			a, err := m.Ask(ctx, n, peer, q)
			if err != nil {
				n.logger.Debug("request to node failed", "method", m.Name, "peer", peer, "err", err)
			}
			out[i] = Answer[A]{peer, a, err}
		})
	}
	wg.Wait()
	return out
}
