package slowdown

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"
)

// TestSuspectsComeWhenNobodyElseWaits: however many they are.
func TestSuspectsComeWhenNobodyElseWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := New(slog.New(slog.DiscardHandler), "bad passwords")
		bad, good := netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("192.0.2.2")
		for range AtOnce {
			if s.Suspects(bad) || s.Wait(t.Context(), bad) != 0 {
				t.Fatal("some are allowed")
			}
		}
		if !s.Suspects(bad) || s.Suspects(good) {
			t.Errorf("suspects %v, %v", s.Suspects(bad), s.Suspects(good))
		}
		began := time.Now()
		if left := s.Wait(t.Context(), bad); left != 0 || time.Since(began) < 900*time.Millisecond {
			t.Errorf("answered after %v, %v", time.Since(began), left)
		}

		g := NewGate(1)
		if err := g.Enter(t.Context(), false); err != nil {
			t.Fatal(err)
		}
		in := make(chan string)
		for range waitingMax {
			go func() {
				if g.Enter(t.Context(), true) == nil {
					in <- "suspect"
				}
			}()
		}
		synctest.Wait()
		if err := g.Enter(t.Context(), true); !errors.Is(err, ErrBusy) {
			t.Errorf("one more suspect: %v", err)
		}
		go func() {
			if g.Enter(t.Context(), false) == nil {
				in <- "other"
			}
		}()
		synctest.Wait()
		for _, want := range []string{"other", "suspect", "suspect"} {
			g.Leave()
			if got := <-in; got != want {
				t.Errorf("%s comes in, want %s", got, want)
			}
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := g.Enter(ctx, false); !errors.Is(err, ErrBusy) {
			t.Errorf("after a second: %v", err)
		}
		for range waitingMax - 2 {
			g.Leave()
			<-in
		}
	})
}

func TestManyAddressesTakeNoMoreMemory(t *testing.T) {
	s := New(slog.New(slog.DiscardHandler), "")
	now := time.Now()
	for i := range addressesMax + 100 {
		s.reserve(netip.MustParseAddr(fmt.Sprintf("2001:db8:%x::1", i)), now)
	}
	if len(s.by) != addressesMax {
		t.Errorf("%d addresses are remembered", len(s.by))
	}
	s = New(slog.New(slog.DiscardHandler), "")
	for i := range 100 {
		s.reserve(netip.MustParseAddr(fmt.Sprintf("2001:db8::%x", i+1)), now)
	}
	if len(s.by) != 1 {
		t.Errorf("one network counts as %d addresses", len(s.by))
	}
}
