package route

import (
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/sluice-iot/sluice/telemetry"
)

// ErrMoved ends a proposal whose leader had not answered when another leader became known. Its
// outcome is unknown. It must be sent again under the same number.
var ErrMoved = errors.New("the leader has changed")

// underway has the proposals that a router has sent to other nodes and that are not answered. If
// a leader hangs, or only this node no longer reaches it, its connection stays open for seconds.
// The replicas elect another leader sooner than that.
type underway struct {
	leader func(telemetry.ShardID) string // as far as this node knows, "" if it does not

	mu    sync.Mutex
	calls map[*sent]struct{}
	timer bool // look is due
}

type sent struct {
	shard telemetry.ShardID
	peer  string
	done  func([]byte, error)
}

// movedLook is how often calls under way are compared with the leaders: an election
// takes longer.
const movedLook = 50 * time.Millisecond

// follow returns the done of a call to a peer: the given one is called once, with the
// answer or with ErrMoved, whichever comes first.
func (u *underway) follow(id telemetry.ShardID, peer string, done func([]byte, error)) func([]byte, error) {
	s := &sent{id, peer, done}
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.calls == nil {
		u.calls = map[*sent]struct{}{}
	}
	u.calls[s] = struct{}{}
	if !u.timer {
		u.timer = true
		time.AfterFunc(movedLook, u.look)
	}
	return func(answer []byte, err error) {
		if u.settle(s) {
			s.done(answer, err)
		}
	}
}

// settle reports whether the call has not been settled before.
func (u *underway) settle(s *sent) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	_, open := u.calls[s]
	delete(u.calls, s)
	return open
}

// look ends the calls whose shards are led by somebody else now.
func (u *underway) look() {
	u.mu.Lock()
	calls := make([]*sent, 0, len(u.calls))
	for s := range u.calls {
		calls = append(calls, s)
	}
	u.mu.Unlock()
	for _, s := range calls {
		if now := u.leader(s.shard); now != "" && now != s.peer && u.settle(s) {
			s.done(nil, fmt.Errorf("leadership of shard %d moved from %s to %s: %w", s.shard, s.peer, now, ErrMoved))
		}
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.timer = len(u.calls) > 0; u.timer {
		time.AfterFunc(movedLook, u.look)
	}
}

// known is the leader of a shard according to this node's replica or to another node; "" if
// neither has named one.
func (r *Router) known(id telemetry.ShardID) string {
	if leader, here := r.host.Leader(id); here {
		return leader
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.hints[id]
}
