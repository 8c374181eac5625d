package uplink

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/time/rate"

	"github.com/sluice-iot/sluice/internal/edge"
	"github.com/sluice-iot/sluice/internal/edge/identity"
	"github.com/sluice-iot/sluice/internal/edge/queue"
	"github.com/sluice-iot/sluice/internal/lib/retry"
	"github.com/sluice-iot/sluice/internal/protocol/edgeproto"
)

const (
	backoffMin = 250 * time.Millisecond
	// unreachableBackoffMax is lower than the default MaxBackoff, because an attempt without a handshake is cheap.
	unreachableBackoffMax = time.Minute
	// stableAfter is the age from which a connection resets the backoff.
	stableAfter = time.Minute
	// After eventFailuresMax connections that ended on an event, telemetry goes first for eventDelay.
	eventFailuresMax = 3
	eventDelay       = time.Minute
)

// Deps are the surroundings of an Uplink.
type Deps struct {
	Dir      string // has the identity, which is read for each connection
	Queue    *queue.Queue
	Status   func() edgeproto.Status
	Services []edge.Service
	// Subscribed, unless it is nil, waits for the subscriptions that may receive the response to a queued publish.
	Subscribed func(ctx context.Context, topic string) error
}

// State describes the connection.
type State struct {
	Connected bool   `json:"connected"`
	Address   string `json:"address,omitempty"`
	Error     string `json:"error,omitempty"`
}

// Uplink maintains the connection for one Config.
type Uplink struct {
	logger  *slog.Logger
	cfg     Config
	deps    Deps
	limiter *rate.Limiter

	address       int // index, modulo their number
	backoff       time.Duration
	eventFailures int
	sessions      tls.ClientSessionCache
	certificate   string // that sessions were made with

	mu    sync.Mutex
	state State
}

// New returns an Uplink for a valid Config.
func New(logger *slog.Logger, cfg Config, deps Deps) *Uplink {
	return &Uplink{logger: logger, cfg: cfg, deps: deps, limiter: newLimiter(int64(cfg.RateLimit))}
}

// State may be called from any goroutine.
func (u *Uplink) State() State {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.state
}

func (u *Uplink) setState(s State) {
	u.mu.Lock()
	previous := u.state
	u.state = s
	u.mu.Unlock()
	if s.Connected {
		u.logger.Info("connected to the cluster", "address", s.Address)
	} else if s != previous {
		u.logger.Warn("not connected to the cluster", "address", s.Address, "err", s.Error)
	}
}

// unreachableError is a failure before the TLS handshake.
type unreachableError struct{ error }

// Run reconnects until ctx ends.
func (u *Uplink) Run(ctx context.Context) {
	for delay := time.Duration(0); retry.Wait(ctx, retry.Jitter(delay)); {
		began := time.Now()
		address, err := u.connect(ctx)
		if ctx.Err() != nil {
			return
		}
		var lasted time.Duration
		if u.State().Connected {
			lasted = time.Since(began)
		}
		delay = u.backOff(err, lasted)
		u.setState(State{Address: address, Error: err.Error()})
	}
}

// backOff prepares the next attempt, and returns its delay.
func (u *Uplink) backOff(err error, lasted time.Duration) time.Duration {
	if errors.Is(err, errNoResponse) {
		lasted -= u.cfg.Timeout.Duration
	}
	if lasted > stableAfter && !errors.Is(err, errTakenOver) {
		u.backoff = 0
	} else {
		u.address++
	}
	next := retry.Next(u.backoff, backoffMin, u.cfg.MaxBackoff.Duration)
	if errors.As(err, new(unreachableError)) {
		next = min(next, unreachableBackoffMax)
	}
	u.backoff = max(u.backoff, next) // a dead address must not hasten the handshakes with the others
	return next
}

// connect runs one connection, and returns the reason for its end.
func (u *Uplink) connect(ctx context.Context) (address string, err error) {
	id, err := identity.Load(u.deps.Dir)
	if err != nil {
		return "", unreachableError{err}
	}
	addresses := u.cfg.Addresses
	if len(addresses) == 0 {
		addresses = id.Addresses
	}
	if address, err = ParseAddress(addresses[u.address%len(addresses)]); err != nil {
		return "", err
	}
	// A rate limit can stretch the handshake by several seconds.
	setup, cancel := context.WithTimeoutCause(ctx, 2*u.cfg.Timeout.Duration, errors.New("the handshake timed out"))
	defer cancel()
	dialing, cancelDial := context.WithTimeout(setup, u.cfg.Timeout.Duration)
	defer cancelDial()
	now, _ := u.deps.Queue.Time()
	raw, err := Dial(dialing, address, cmp.Or(u.cfg.Proxy, id.Proxy), now)
	if err != nil {
		return address, unreachableError{err}
	}
	defer raw.Close()
	stop := context.AfterFunc(setup, func() { raw.Close() })
	conn := tls.Client(&pacedConn{raw, u.limiter, u.cfg.Timeout.Duration}, u.tlsConfig(id, address))
	c, err := handshake(conn, id.Site, u.cfg)
	if stop(); err != nil {
		if now.After(id.Leaf().NotAfter) {
			return address, fmt.Errorf("the certificate expired on %s: enroll again, which keeps the queue", id.Leaf().NotAfter.Format(time.DateOnly))
		}
		return address, cmp.Or(context.Cause(setup), err)
	}
	c.trustedUntil = conn.ConnectionState().PeerCertificates[0].NotAfter
	return address, u.serve(ctx, c, raw, address)
}

func (u *Uplink) tlsConfig(id *identity.Identity, address string) *tls.Config {
	if id.Certificate != u.certificate { // a resumed session would present the old certificate
		u.certificate, u.sessions = id.Certificate, tls.NewLRUClientSessionCache(4)
	}
	host, _, _ := net.SplitHostPort(address)
	now, confirmed := u.deps.Queue.Time()
	config := id.TLS(host, now, confirmed)
	config.NextProtos, config.ClientSessionCache, config.DynamicRecordSizingDisabled = []string{"mqtt"}, u.sessions, true
	return config
}

func (u *Uplink) serve(ctx context.Context, c *client, raw net.Conn, address string) error {
	group, ctx := errgroup.WithContext(ctx)
	context.AfterFunc(ctx, func() { raw.Close() })
	status := &reporter{queue: u.deps.Queue, client: c, status: u.deps.Status, replies: make(chan reply, 1)}
	group.Go(func() error { return c.read(func(m *edge.Packet, ack func()) { u.dispatch(status, m, ack) }) })
	group.Go(func() error { return c.maintain(ctx) })
	group.Go(func() error {
		if err := status.send(ctx); err != nil {
			return err
		}
		u.setState(State{Connected: true, Address: address})
		group.Go(func() error { return status.run(ctx) })
		for _, service := range u.deps.Services {
			group.Go(func() error { return service.Serve(ctx, c) })
		}
		return u.send(ctx, c)
	})
	return group.Wait()
}

func (u *Uplink) dispatch(status *reporter, m *edge.Packet, ack func()) {
	if m.Topic == edgeproto.TopicReply {
		status.receive(m.Payload)
		ack()
		return
	}
	for _, service := range u.deps.Services {
		if service.Receive(m, ack) {
			return
		}
	}
	ack()
}

// send keeps an event that the cluster cannot take from blocking the telemetry.
func (u *Uplink) send(ctx context.Context, c *client) error {
	u.deps.Queue.Connected()
	defer u.deps.Queue.Disconnected()
	s := &sender{logger: u.logger, queue: u.deps.Queue, client: c, subscribed: u.deps.Subscribed}
	var delay time.Duration
	if u.eventFailures >= eventFailuresMax {
		delay = eventDelay
	}
	err := s.run(ctx, delay)
	if u.eventFailures++; !s.waitsForEvent() {
		u.eventFailures = 0
	}
	return err
}
