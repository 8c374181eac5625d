package pgtest

import (
	"errors"
	"io"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/sluice-iot/sluice/internal/dev/relay"
)

// Proxy stands between a client and its server and cuts connections.
type Proxy struct {
	relay    relay.Relay
	up, down atomic.Int64 // bytes that may still pass towards the server and back; < 0: any number
	Passed   atomic.Int64 // bytes that went towards the server
	Answered atomic.Int64 // bytes that came back
}

// NewProxy listens until the test ends.
func NewProxy(tb testing.TB, target string) *Proxy {
	tb.Helper()
	p := &Proxy{}
	p.relay.Target, p.relay.Each = target, func() relay.Send { return p.send }
	p.Allow(-1, -1)
	if err := p.relay.Listen(); err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(p.relay.Close)
	return p
}

// URL is the server's with the proxy in the way.
func (p *Proxy) URL(url string) string {
	return strings.Replace(url, p.relay.Target, p.relay.Addr(), 1)
}

// Allow lets that many more bytes pass, then cuts every connection.
func (p *Proxy) Allow(up, down int64) {
	p.up.Store(up)
	p.down.Store(down)
}

var errSpent = errors.New("no more bytes may pass")

func (p *Proxy) send(to io.Writer, up bool, b []byte) error {
	left, passed := &p.down, &p.Answered
	if up {
		left, passed = &p.up, &p.Passed
	}
	if may := take(left, int64(len(b))); may < int64(len(b)) {
		_, _ = to.Write(b[:may])
		p.relay.Cut()
		return errSpent
	}
	passed.Add(int64(len(b)))
	_, err := to.Write(b)
	return err
}

// take reserves n of the bytes that may pass, or those that are left. What Allow
// says meanwhile is not overwritten: a budget of nothing that is left behind would
// cut every later connection, for ever.
func take(left *atomic.Int64, n int64) int64 {
	for {
		budget := left.Load()
		if budget < 0 {
			return n
		}
		may := min(n, budget)
		if left.CompareAndSwap(budget, budget-may) {
			return may
		}
	}
}

// Cut resets all connections.
func (p *Proxy) Cut() { p.relay.Cut() }
