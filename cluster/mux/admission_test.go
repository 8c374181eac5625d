package mux

import (
	"errors"
	"sync/atomic"
	"testing"
)

func TestAdmissionDecidesInBothDirectionsAlsoWithLegacyPeers(t *testing.T) {
	t.Parallel()
	for _, legacy := range []bool{false, true} {
		var open atomic.Bool
		admit := func(c *Contact) (uint64, error) {
			if c.Legacy != legacy {
				t.Errorf("legacy is %v, want %v", c.Legacy, legacy)
			}
			if !c.Legacy {
				if err := c.Send([]byte(c.Peer)); err != nil {
					return 0, err
				}
				if b, err := c.Receive(); err != nil {
					return 0, err
				} else if string(b) == c.Peer || len(b) != len(c.Peer) {
					t.Errorf("received %q from %s", b, c.Peer)
				}
			}
			if !open.Load() {
				return 0, errors.New("closed")
			}
			return 1, nil
		}
		d := newDirectory()
		a := newTestMux(t, d, peerID(0), func(c *Config) { c.Admit = admit })
		b := newTestMux(t, d, peerID(1), func(c *Config) {
			if !legacy {
				c.Admit = admit
			}
		})
		a.Handle(KindApplication, echo)
		b.Handle(KindApplication, echo)
		call := func(from, to *Mux) error {
			_, err := from.Call(testContext(t), to.Self(), KindApplication, 0, []byte("x"))
			return err
		}
		eventually(t, "the probe is rejected", func() bool { return errors.Is(a.Probe(testContext(t), b.Self()), ErrNotAdmitted) })
		if there, back := call(a, b), call(b, a); !errors.Is(there, ErrNotConnected) || !errors.Is(back, ErrNotConnected) {
			t.Errorf("legacy %v: calls without admission: %v, %v", legacy, there, back)
		}
		open.Store(true)
		eventually(t, "calls pass after admission", func() bool { return call(a, b) == nil && call(b, a) == nil })
	}
}
