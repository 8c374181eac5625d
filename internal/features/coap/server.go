package coap

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sync/semaphore"

	"github.com/sluice-iot/sluice/broker"
	"github.com/sluice-iot/sluice/internal/auth"
	commandstate "github.com/sluice-iot/sluice/internal/features/commands/state"
	"github.com/sluice-iot/sluice/internal/lib/lru"
	"github.com/sluice-iot/sluice/telemetry"
	"github.com/sluice-iot/sluice/telemetry/mapping"
)

// Backend is the cluster. A *broker.Refusal is reported to the client; after any other error, the outcome is unknown.
type Backend interface {
	LogIn(ctx context.Context, c broker.Credentials) (Login, error)
	// SharedKey returns the device and key of a PSK identity.
	SharedKey(ctx context.Context, identity string, from net.Addr) (device string, key []byte, err error)
	// WrongKey records a handshake that failed after SharedKey had succeeded.
	WrongKey(device string, from net.Addr)
	// NextCommand returns the oldest unanswered command and its remaining time, or nil.
	NextCommand(ctx context.Context, device string, allow func(auth.Action, string) bool) (*commandstate.Command, time.Duration, error)
}

// Login is a *broker.Login.
type Login interface {
	Valid() bool
	Allow(action auth.Action, topic string) bool
	Post(ctx context.Context, p *telemetry.Publish) error
	// Unread records a message whose path has no mapping.
	Unread(topic string, payload []byte)
	Close()
}

// Config configures a Server.
type Config struct {
	PayloadBytesMax int
	SessionsMax     int
	// BufferBytesMax bounds the requests in flight, the unfinished transfers and the cached responses together; 0 is 224 MiB.
	BufferBytesMax int64
	// Certificate returns the current server certificate. If it is nil, DTLS accepts only pre-shared keys.
	Certificate func() (*tls.Certificate, error)
	// Route finds the mapping rule for a path. If it is nil, there are none.
	Route func(topic string) mapping.Route
}

const (
	inflightBytesMax = 128 << 20
	requestBytes     = 8 << 10 // the goroutine of a request
	peerRequestsMax  = 256
	responseBytesMax = 32 << 20
	transferBytesMax = 64 << 20
	entryBytes       = 256 // overhead of a cached response or transfer
	loginsMax        = 65536
	requestTimeout   = 20 * time.Second
)

// Server serves any number of UDP sockets.
type Server struct {
	logger  *slog.Logger
	cfg     Config
	backend Backend
	metrics *metrics

	ctx     context.Context
	cancel  context.CancelFunc
	running sync.WaitGroup
	sockets []*socket

	inflight  *semaphore.Weighted
	responses *lru.Cache[exchangeKey, cached]
	transfers *lru.Cache[transferKey, *transfer]
	logins    *lru.Cache[loginKey, Login]

	mu      sync.Mutex
	pending map[exchangeKey]bool
	perPeer map[peerID]int
}

// New returns a server without sockets.
func New(logger *slog.Logger, reg prometheus.Registerer, cfg Config, backend Backend) *Server {
	const full = inflightBytesMax + responseBytesMax + transferBytesMax
	share := func(bytes int64) int64 { return bytes * min(cmp.Or(cfg.BufferBytesMax, full), full) / full }
	s := &Server{
		logger: logger, cfg: cfg, backend: backend, metrics: newMetrics(reg), inflight: semaphore.NewWeighted(share(inflightBytesMax)),
		responses: lru.New[exchangeKey, cached](share(responseBytesMax)), transfers: lru.New[transferKey, *transfer](share(transferBytesMax)),
		logins: lru.New[loginKey, Login](loginsMax), pending: map[exchangeKey]bool{}, perPeer: map[peerID]int{},
	}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	return s
}

// Listen serves an address, with DTLS if secure is set. It must not be called concurrently with itself or Close.
func (s *Server) Listen(address string, secure bool) (net.Addr, error) {
	sock, err := openSocket(s.ctx, address)
	if err != nil {
		return nil, err
	}
	receive := func(d datagram) {
		s.receive(&peer{id: peerID{address: d.remote}, address: d.remote, finish: func(reply []byte) {
			if reply != nil {
				sock.send(reply, d.route)
			}
		}}, d.data)
	}
	if secure {
		receive = newSessions(s, sock).receive
	}
	if len(s.sockets) == 0 {
		s.running.Go(s.expire)
	}
	s.sockets = append(s.sockets, sock)
	s.running.Go(func() { sock.read(receive) })
	return sock.conn.LocalAddr(), nil
}

// Close leaves requests in flight unanswered, so that their clients retransmit them.
func (s *Server) Close() (err error) {
	s.cancel()
	for _, sock := range s.sockets {
		err = errors.Join(err, sock.conn.Close())
	}
	s.running.Wait()
	closeAll(s.logins.DeleteFunc(func(Login) bool { return true }))
	return err
}

func (s *Server) expire() {
	for {
		select {
		case <-s.ctx.Done():
			return
		case <-time.After(time.Minute):
			s.responses.DeleteFunc(func(c cached) bool { return expired(c.at) })
			s.transfers.DeleteFunc(func(t *transfer) bool { return expired(t.at) })
			closeAll(s.logins.DeleteFunc(func(l Login) bool { return !l.Valid() }))
		}
	}
}

func expired(since time.Time) bool { return time.Since(since) > telemetry.ExchangeLifetime }

func closeAll(logins []Login) {
	for _, l := range logins {
		l.Close()
	}
}

// loginKey has everything that a login and its policies depend on.
type loginKey struct {
	session       uint64
	address       netip.Addr
	client, token string
}

func (s *Server) logIn(ctx context.Context, r *request) (Login, error) {
	key := loginKey{r.id.session, r.address.Addr(), r.device, r.query("token")}
	if l, ok := s.logins.Get(key); ok && l.Valid() {
		return l, nil
	}
	c := broker.Credentials{Client: r.device, Password: []byte(key.token), Remote: net.UDPAddrFromAddrPort(r.address)}
	if r.proof != nil {
		if err := r.proof.addTo(&c); err != nil {
			return nil, err
		}
	}
	l, err := s.backend.LogIn(ctx, c)
	if err == nil {
		closeAll(s.logins.Put(key, l, 1))
	}
	return l, err
}
