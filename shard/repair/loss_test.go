package repair

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/store/parquet"
	"github.com/sluice-iot/sluice/telemetry"
)

func open(t *testing.T) *Store {
	t.Helper()
	files, err := parquet.Open(slog.New(slog.DiscardHandler), nil, parquet.Config{Dir: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = files.Close() })
	return New(slog.New(slog.DiscardHandler), files, func(err error) { t.Error(err) })
}

// TestRowsThatNobodyHasAreSaidOnceThatLasts: they may be on their way, and one long fetch of
// another shard is not a long search for these.
func TestRowsThatNobodyHasAreSaidOnceThatLasts(t *testing.T) {
	s, now := open(t), time.Now().Add(-time.Hour)
	gap := []store.Range{{From: 53, To: 115}}
	look := func(missing []store.Range, err error, after time.Duration) string {
		now = now.Add(after)
		s.looked(3, missing, err, now)
		return s.Lost(3)
	}
	if said := look(gap, nil, 0) + look(gap, nil, 5*time.Minute); said != "" {
		t.Errorf("after two attempts: %s", said)
	}
	for range absentLooks {
		look(gap, nil, time.Second)
	}
	if said := s.Lost(3); !strings.Contains(said, "entries 54 to 115 of shard 3") || !strings.Contains(said, "accept-loss 3") {
		t.Errorf("it says %q", said)
	}
	if said := look(gap, away("n2.0123abcd"), time.Second); !strings.Contains(said, "n2 may have them") || strings.Contains(said, "accept") {
		t.Errorf("with a node that is away it says %q", said)
	}
	if said := look(gap[:0], nil, time.Second); said != "" {
		t.Errorf("when all is there: %s", said)
	}
	if err := s.AcceptLoss(3); !errors.Is(err, device.ErrNotFound) {
		t.Errorf("accepted without a loss: %v", err)
	}
}

// others are the nodes beside the one whose store is repaired, and its shards.
type others struct {
	mu      sync.Mutex        // guards stores
	stores  map[string]*Store // nil: not connected
	durable map[string]uint64
	stored  uint64 // by n0
	fetched int
}

func (c *others) Replicas(telemetry.ShardID) []string { return []string{"n1.0123abcd", "n2.0123abcd"} }
func (c *others) Connected(peer string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.stores[peer] != nil
}
func (c *others) Stored() map[telemetry.ShardID]uint64 {
	return map[telemetry.ShardID]uint64{3: c.stored}
}
func (c *others) Building() bool { return false }
func (c *others) Fetched(n int)  { c.fetched += n }
func (c *others) Durable(context.Context, telemetry.ShardID) (map[string]uint64, error) {
	return c.durable, nil
}

func (c *others) Open(ctx context.Context, peer string, id telemetry.ShardID, want []byte) (io.ReadWriteCloser, error) {
	here, there := net.Pipe()
	go func() {
		_ = c.stores[peer].Send(ctx, there, id, want)
		_ = there.Close()
	}()
	return here, nil
}

// TestRowsComeFromAnyReplicaAndAreGivenUpOnlyWhenNoneCanHaveThem has ranges on one peer, on the
// other, and on none.
func TestRowsComeFromAnyReplicaAndAreGivenUpOnlyWhenNoneCanHaveThem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, n1, n2 := open(t), open(t), open(t)
		for i, on := range []*Store{n1, n2, nil, n1} {
			if on == nil {
				continue
			}
			to := uint64(i+1) * 10
			b := &telemetry.Batch{Shard: 3, From: to - 10, To: to, Messages: 1, Devices: []string{"pump"}, Sensors: []string{"t"}, Rows: []telemetry.Row{{Time: int64(to), Received: int64(to)}}}
			if _, err := on.Write(t.Context(), b); err != nil {
				t.Fatal(err)
			}
		}
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		c := &others{stores: map[string]*Store{"n1.0123abcd": n1}, durable: map[string]uint64{"n1.0123abcd": 40}, stored: 40}
		go s.Run(ctx, c, c, true)
		missing := func(want ...store.Range) {
			t.Helper()
			time.Sleep(absentAfter + absentLooks*fetchEvery)
			synctest.Wait()
			if got := s.Missing(3, 40); !slices.Equal(got, want) || s.Complete(3, 40) != (len(want) == 0) {
				t.Errorf("missing are %v, want %v", got, want)
			}
		}
		missing(store.Range{From: 10, To: 30})
		if err := s.AcceptLoss(3); !errors.Is(err, store.ErrUnavailable) || !strings.Contains(err.Error(), "n2 may have them") {
			t.Errorf("given up while n2 is away: %v", err)
		}
		c.mu.Lock()
		c.stores["n2.0123abcd"] = n2
		c.durable["n2.0123abcd"] = 20
		c.mu.Unlock()
		missing(store.Range{From: 20, To: 30})
		if err := s.AcceptLoss(3); !errors.Is(err, store.ErrUnavailable) || !strings.Contains(err.Error(), "n2.0123abcd is lagging") {
			t.Errorf("given up while n2 has yet to write them: %v", err)
		}
		c.durable["n2.0123abcd"] = 40
		if err := s.AcceptLoss(3); err != nil {
			t.Error(err)
		}
		missing()
		if c.fetched != 3 || s.Lost(3) != "" {
			t.Errorf("%d segments fetched, want 3; lost: %q", c.fetched, s.Lost(3))
		}
	})
}
