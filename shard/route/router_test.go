package route

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/attributes"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

// A node that knows its shards and nobody who leads them.
type (
	leaderless struct{ Host }
	unasked    struct{ Caller }
	directory  struct{ replicas []string }
)

func (leaderless) Leader(telemetry.ShardID) (string, bool)        { return "", true }
func (leaderless) Votes(telemetry.ShardID) bool                   { return true }
func (leaderless) Respond(context.Context, uint32, []byte) []byte { return nil }
func (unasked) Connected(peer string) bool                        { return peer == "n1.00000001" }
func (unasked) Call(context.Context, string, uint32, []byte) ([]byte, error) {
	return nil, errors.New("not asked")
}
func (directory) Groups() uint32                        { return 4 }
func (directory) Shards() uint32                        { return 4 }
func (directory) Peers() []string                       { return []string{"n0.00000001"} }
func (d directory) Replicas(telemetry.ShardID) []string { return d.replicas }

// TestQuestionsWithoutALeaderAreAnsweredInTime: an election is waited for, a quorum that
// cannot be reached is not, and the answer says what is missing.
func TestQuestionsWithoutALeaderAreAnsweredInTime(t *testing.T) {
	questions := map[string]func(context.Context, *Router) error{
		"device":     func(ctx context.Context, r *Router) error { _, err := r.Device(ctx, "d1"); return err },
		"attributes": func(ctx context.Context, r *Router) error { _, err := r.Attributes(ctx, "d1"); return err },
		"put": func(ctx context.Context, r *Router) error {
			_, err := r.PutAttributes(ctx, device.ID{}, attributes.Put{Device: "d1"})
			return err
		},
		"all": func(ctx context.Context, r *Router) error { _, err := r.Counts(ctx); return err },
	}
	const here, up, down1, down2 = "n0.00000001", "n1.00000001", "n2.00000001", "n3.00000001"
	for _, c := range []struct {
		replicas []string
		wait     time.Duration
		one, all string
	}{
		{[]string{here, up, down1}, leaderWait, "an election may be in progress", "an election may be in progress"},
		{[]string{here, down1, down2}, quorumWait, "has no leader: 1 of 3 replicas is reachable, nodes n2 and n3 are unreachable", "4 of 4 shards have no leader (0, 1, 2, 3): nodes n2 and n3 are unreachable"},
		{[]string{here, down1}, quorumWait, "has no leader: 1 of 2 replicas is reachable, node n2 is unreachable", "(0, 1, 2, 3): node n2 is unreachable"},
		{[]string{down1}, quorumWait, "has no leader: 0 of 1 replicas are reachable, node n2 is unreachable", "node n2 is unreachable"},
	} {
		for name, question := range questions {
			synctest.Test(t, func(t *testing.T) {
				began := time.Now()
				err := question(t.Context(), New(here, leaderless{}, unasked{}, directory{c.replicas}))
				want := c.one
				if name == "all" {
					want = c.all
				}
				if took := time.Since(began); !errors.Is(err, store.ErrUnavailable) || !strings.Contains(err.Error(), want) || took < c.wait || took > c.wait+time.Second {
					t.Errorf("%s of %v: answered after %v with %v, want %q after %v", name, c.replicas, took, err, want, c.wait)
				}
			})
		}
	}
}

// slowHost leads every shard, and responds too late.
type slowHost struct{ leaderless }

func (slowHost) Leader(telemetry.ShardID) (string, bool) { return "n0.00000001", true }
func (slowHost) Respond(ctx context.Context, _ uint32, _ []byte) []byte {
	<-ctx.Done()
	return nil
}

func TestTimeoutIsNotReportedAsAnElection(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
	defer cancel()
	_, err := New("n0.00000001", slowHost{}, unasked{}, directory{[]string{"n0.00000001"}}).Counts(ctx)
	if !errors.Is(err, store.ErrUnavailable) || !strings.Contains(err.Error(), "timed out before 4 of 4 shards responded") {
		t.Errorf("got %v, want a timeout", err)
	}
}
