package route

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/rpc"
	"github.com/sluice-iot/sluice/telemetry"
)

// leader leads every shard, and responds to the n-th proposal as respond says, if it does.
type leader struct {
	Host
	proposals int
	respond   func(n int, done func([]byte, error))
}

func (l *leader) Leader(telemetry.ShardID) (string, bool) { return "n0.00000001", true }
func (l *leader) Propose(id telemetry.ShardID, p rpc.Proposal, done func(rpc.Answer, error)) {
	l.propose(id, p.Encode(), func(response []byte, err error) { done(rpc.EncodedAnswer(response), err) })
}

func (l *leader) propose(_ telemetry.ShardID, _ []byte, done func([]byte, error)) {
	l.proposals++
	n := l.proposals
	go l.respond(n, done)
}

// TestWhatMayHaveBeenAppliedIsUncertain: an error is only a certain one if no earlier attempt may have reached the log,
// and the response to an earlier attempt is one to the request.
func TestWhatMayHaveBeenAppliedIsUncertain(t *testing.T) {
	for _, c := range []struct {
		name      string
		respond   func(n int, done func([]byte, error))
		want      error
		uncertain bool
	}{
		{"a quorum that takes longer than an attempt", func(_ int, done func([]byte, error)) {
			time.AfterFunc(attemptMax+attemptMax/2, func() { done([]byte("done"), nil) })
		}, nil, false},
		{"the first attempt is lost, a node of an earlier version refuses the second", func(n int, done func([]byte, error)) {
			if n > 1 {
				done(nil, rpc.ErrVersion)
			}
		}, rpc.ErrVersion, true},
		{"a node of an earlier version refuses the first", func(_ int, done func([]byte, error)) { done(nil, rpc.ErrVersion) }, rpc.ErrVersion, false},
		{"the first attempt is lost, the log says no to the second", func(n int, done func([]byte, error)) {
			if n > 1 {
				done(nil, device.ErrNotFound)
			}
		}, device.ErrNotFound, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			r := New("n0.00000001", &leader{respond: c.respond}, unasked{}, directory{[]string{"n0.00000001"}})
			response, err := r.Call(t.Context(), 1, device.Request(9, 0))
			if !errors.Is(err, c.want) || errors.Is(err, rpc.ErrUncertain) != c.uncertain || err == nil && string(response) != "done" || time.Since(began) > 2*attemptMax {
				t.Errorf("%s: %q, %v after %v, want %v, uncertain %v", c.name, response, err, time.Since(began), c.want, c.uncertain)
			}
		})
	}
}

// refusing responds to every request with an error of a component.
type refusing struct{ leader }

func (*refusing) Respond(context.Context, uint32, []byte) []byte {
	return rpc.AppendResponse(nil, nil, errors.New("question 'z' is not known to this version"))
}

// TestErrorOfAComponentIsNotTakenForAMissingLeader: all shards are asked again only if some have not responded.
func TestErrorOfAComponentIsNotTakenForAMissingLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		_, err := New("n0.00000001", &refusing{}, unasked{}, directory{[]string{"n0.00000001"}}).QueryAll(t.Context(), 9, []byte("z"))
		if err == nil || !strings.Contains(err.Error(), "not known to this version") || time.Since(began) > 0 {
			t.Errorf("after %v: %v", time.Since(began), err)
		}
	})
}
