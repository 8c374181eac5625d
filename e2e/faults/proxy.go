package faults

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"sync"

	"github.com/sluice-iot/sluice/internal/dev/relay"
)

// proxy passes bytes to a server, and can cut the connections.
type proxy struct {
	relay.Relay

	mu    sync.Mutex
	armed int // cuts that are still to happen
	rng   *rand.Rand
	cuts  int
}

func startProxy(to string, rng *rand.Rand) (*proxy, error) {
	p := &proxy{rng: rng}
	p.Target, p.Each = to, p.sender
	return p, p.Listen()
}

var errCut = errors.New("the connection is cut")

func (p *proxy) sender() relay.Send {
	left := -1 // pieces to pass before the cut; -1: no cut on this connection
	return func(to io.Writer, up bool, b []byte) error {
		if up {
			if left < 0 && bytes.Contains(b, copyMagic) {
				left = p.draw()
			}
			if left == 0 {
				_, _ = to.Write(b[:len(b)/2]) // half a message, then nothing
				return errCut
			}
			if left > 0 {
				left--
			}
		}
		_, err := to.Write(b)
		return err
	}
}

// copyMagic begins the data of a binary COPY.
var copyMagic = []byte("PGCOPY\n")

// piecesMax is how many pieces of a connection may pass between the beginning of
// a COPY and the cut: the commit of a small batch is about the sixth.
const piecesMax = 8

// draw says after how many pieces a connection that begins a COPY is cut, -1 for
// never.
func (p *proxy) draw() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.armed == 0 {
		return -1
	}
	p.armed--
	p.cuts++
	return p.rng.IntN(piecesMax + 1)
}

// arm cuts the next n connections that begin a COPY, in its middle or between
// it and the end of its transaction.
func (p *proxy) arm(n int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.armed += n
}

// happened is how many connections were cut.
func (p *proxy) happened() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.cuts
}
