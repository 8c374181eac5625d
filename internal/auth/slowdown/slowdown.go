// Package slowdown keeps those busy who guess, and nobody else. [Slowdown] delays answers to an address from which bad
// credentials come again and again; good ones are answered as ever. [Gate] bounds work that is done before it is known
// whether somebody is good: those from such an address come when nobody else waits.
//
// The package has no goroutine. All methods may be called from any one.
package slowdown

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"
)

// AtOnce is how many bad credentials of an address are answered at once.
const AtOnce = 10

const (
	badPerSecond = 1 // and after those
	waitMax      = 3 * time.Second
	waitingMax   = 256   // who wait at a time: each has a connection
	addressesMax = 10000 // beyond it, any of them is forgotten and begins anew
	sayEvery     = 10 * time.Minute
)

// Slowdown delays the answers to those who show bad credentials again and again.
type Slowdown struct {
	logger  *slog.Logger
	what    string
	waiting chan struct{}

	mu sync.Mutex
	by map[netip.Prefix]*offender
}

type offender struct {
	rate *rate.Limiter
	said time.Time
}

// New makes one; what names the credentials in the log: "bad tokens".
func New(logger *slog.Logger, what string) *Slowdown {
	return &Slowdown{logger: logger, what: what, waiting: make(chan struct{}, waitingMax), by: map[netip.Prefix]*offender{}}
}

// Wait returns when a bad credential may be answered, or at once with the time to stay away. All that have no address are
// one.
func (s *Slowdown) Wait(ctx context.Context, addr netip.Addr) time.Duration {
	now := time.Now()
	turn := s.reserve(addr, now)
	d := turn.DelayFrom(now)
	if d == 0 {
		return 0
	}
	if d <= waitMax {
		select {
		case s.waiting <- struct{}{}:
			defer func() { <-s.waiting }()
			timer := time.NewTimer(d)
			defer timer.Stop()
			select {
			case <-timer.C:
			case <-ctx.Done():
			}
			return 0
		default:
		}
	}
	turn.CancelAt(now)
	return d
}

// Suspects reports whether the next bad credential of an address will be answered slowly.
func (s *Slowdown) Suspects(addr netip.Addr) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	o := s.by[network(addr)]
	return o != nil && o.rate.Tokens() < 1
}

func network(addr netip.Addr) netip.Prefix {
	addr = addr.Unmap()
	bits := addr.BitLen()
	if addr.Is6() {
		bits = 64 // what one customer has
	}
	out, _ := addr.Prefix(bits)
	return out
}

func (s *Slowdown) reserve(addr netip.Addr, now time.Time) *rate.Reservation {
	from := network(addr)
	s.mu.Lock()
	defer s.mu.Unlock()
	o := s.by[from]
	if o == nil {
		for other := range s.by {
			if len(s.by) < addressesMax {
				break
			}
			delete(s.by, other)
		}
		o = &offender{rate: rate.NewLimiter(badPerSecond, AtOnce)}
		s.by[from] = o
	}
	if o.rate.TokensAt(now) < 1 && now.Sub(o.said) > sayEvery {
		o.said = now
		s.logger.Warn(s.what+" received repeatedly from one address, throttling responses", "remote", from.Addr())
	}
	return o.rate.ReserveN(now, 1)
}

// ErrBusy is for who should come again later.
var ErrBusy = errors.New("too many requests are waiting")

// Gate lets some in at a time.
type Gate struct {
	inside   chan struct{}
	others   atomic.Int32  // who wait and are suspected of nothing
	suspects chan struct{} // who wait
}

// NewGate makes one for a number at a time.
func NewGate(atOnce int) *Gate {
	return &Gate{inside: make(chan struct{}, atOnce), suspects: make(chan struct{}, waitingMax)}
}

// look is how often a suspect looks whether there is a place that nobody else wants.
const look = 20 * time.Millisecond

// Enter waits for a place, which is given back with Leave. The error is ErrBusy.
func (g *Gate) Enter(ctx context.Context, suspect bool) error {
	if !suspect {
		g.others.Add(1)
		defer g.others.Add(-1)
		select {
		case g.inside <- struct{}{}:
			return nil
		case <-ctx.Done():
			return ErrBusy
		}
	}
	select {
	case g.suspects <- struct{}{}:
		defer func() { <-g.suspects }()
	default:
		return ErrBusy
	}
	tick := time.NewTicker(look)
	defer tick.Stop()
	for {
		if g.others.Load() == 0 {
			select {
			case g.inside <- struct{}{}:
				return nil
			default:
			}
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return ErrBusy
		}
	}
}

// Leave gives a place back.
func (g *Gate) Leave() { <-g.inside }
