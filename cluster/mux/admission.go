package mux

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"time"
)

// admissionMark begins the nonce of a node that has Config.Admit. Both proofs cover it.
const admissionMark = "SLUICEA1"

// admissionBytesMax bounds a message of the admission exchange, whose length is a u16.
const admissionBytesMax = 1<<16 - 1

// ErrNotAdmitted is wrapped by the error of a connection that Config.Admit has rejected.
var ErrNotAdmitted = errors.New("not admitted")

// Contact is a connection during Config.Admit.
type Contact struct {
	Peer   string
	Dialed bool // by this node
	// Visitor is set for a command that speaks for a stopped node. It has no Config.Admit, so no messages can be exchanged with it.
	Visitor bool

	m  *Mux
	nc net.Conn
}

// Send writes one message to the peer.
func (c *Contact) Send(b []byte) error {
	if len(b) == 0 || len(b) > admissionBytesMax {
		return fmt.Errorf("admission message of %d bytes: %w", len(b), ErrTooLarge)
	}
	return writeMessage(c.nc, b)
}

// Receive reads one message from the peer.
func (c *Contact) Receive() ([]byte, error) { return readBounded(c.nc, admissionBytesMax) }

// Established describes an open connection with a peer.
type Established struct {
	Process uint64 // as Config.Admit returned it
	Quiet   bool   // nothing was heard for Config.QuietAfter
	// Alive is when the latest ping that it has answered was sent, so the process ran at that time or later.
	// It is zero without an answer, and for a connection that the peer dialed.
	Alive time.Time
}

// Established lists the open connections with the same peer id.
func (c *Contact) Established() (out []Established) {
	for _, other := range c.m.connections() {
		if other.peer != c.Peer {
			continue
		}
		e := Established{Process: other.process, Quiet: time.Duration(c.m.now()-other.heard.Load()) > c.m.cfg.QuietAfter}
		if sent := other.echoed.Load(); sent != 0 {
			e.Alive = c.m.started.Add(time.Duration(sent))
		}
		out = append(out, e)
	}
	return out
}

// Probe runs a handshake with a peer, Config.Admit included, and closes the connection.
func (m *Mux) Probe(ctx context.Context, peer string) error {
	addr, err := m.resolve(peer)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, m.cfg.DialTimeout)
	defer cancel()
	nc, _, err := m.connect(ctx, addr, peer, purposeStream)
	if err == nil {
		return nc.Close()
	}
	if errors.As(err, new(*RefusedError)) {
		m.emit(Event{Peer: peer, Kind: Refused, Err: err})
	}
	return err
}

func (m *Mux) newNonce() (nonce [nonceBytes]byte) {
	_, _ = rand.Read(nonce[:])
	if m.cfg.Admit != nil {
		copy(nonce[:], admissionMark)
	}
	if !m.cfg.plain {
		copy(nonce[len(admissionMark):], encryptionMark)
	}
	return nonce
}

// admit runs last, the final step of the handshake, then encrypts c.nc, and runs Config.Admit. It refuses a node that knows
// neither before that step, after which it would use the connection.
func (m *Mux) admit(c *Contact, h *handshake, last func() error) (process uint64, err error) {
	c.Visitor = !bytes.HasPrefix(h.theirs[:], []byte(admissionMark))
	if m.cfg.Admit != nil && c.Visitor && (c.Dialed || !h.peerEncrypts()) {
		return 0, fmt.Errorf("%w: %s runs a release before 1.0: stop all nodes before you start this release", ErrNotAdmitted, c.Peer)
	}
	if err := last(); err != nil {
		return 0, err
	}
	if !m.cfg.plain {
		if c.nc, err = h.encrypt(c.nc); err != nil {
			return 0, err
		}
	}
	if m.cfg.Admit == nil {
		return 0, nil
	}
	c.m = m
	if process, err = m.cfg.Admit(c); err != nil {
		return 0, fmt.Errorf("%w: %w", ErrNotAdmitted, err)
	}
	return process, nil
}
