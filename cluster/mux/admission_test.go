package mux

import (
	"errors"
	"sync/atomic"
	"testing"
)

func callEcho(t *testing.T, from, to *Mux) error {
	_, err := from.Call(testContext(t), to.Self(), KindApplication, 0, []byte("x"))
	return err
}

func wantNoConnection(t *testing.T, a, b *Mux) {
	t.Helper()
	a.Handle(KindApplication, echo)
	b.Handle(KindApplication, echo)
	eventually(t, "the probe is rejected", func() bool { return errors.Is(a.Probe(testContext(t), b.Self()), ErrNotAdmitted) })
	if there, back := callEcho(t, a, b), callEcho(t, b, a); !errors.Is(there, ErrNotConnected) || !errors.Is(back, ErrNotConnected) {
		t.Errorf("calls without admission: %v, %v", there, back)
	}
}

func TestAdmissionDecidesInBothDirections(t *testing.T) {
	t.Parallel()
	var open atomic.Bool
	admit := func(c *Contact) (uint64, error) {
		if err := c.Send([]byte(c.Peer)); err != nil {
			return 0, err
		}
		if b, err := c.Receive(); err != nil {
			return 0, err
		} else if string(b) == c.Peer || len(b) != len(c.Peer) {
			t.Errorf("received %q from %s", b, c.Peer)
		}
		if !open.Load() {
			return 0, errors.New("closed")
		}
		return 1, nil
	}
	d := newDirectory()
	a := newTestMux(t, d, peerID(0), func(c *Config) { c.Admit = admit })
	b := newTestMux(t, d, peerID(1), func(c *Config) { c.Admit = admit })
	wantNoConnection(t, a, b)
	open.Store(true)
	eventually(t, "calls pass after admission", func() bool { return callEcho(t, a, b) == nil && callEcho(t, b, a) == nil })
}

func TestPeerWithoutAdmissionIsRefused(t *testing.T) {
	t.Parallel()
	d := newDirectory()
	a := newTestMux(t, d, peerID(0), func(c *Config) { c.Admit = func(*Contact) (uint64, error) { return 1, nil } })
	wantNoConnection(t, a, newTestMux(t, d, peerID(1), asVersion13))
}
