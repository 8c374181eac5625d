package route

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/cluster"
	"github.com/sluice-iot/sluice/shard/rpc"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	// leaderWait is how long a question waits for a shard to have a leader, as long as a
	// publish does.
	leaderWait = 10 * time.Second
	// quorumWait is how long it waits while this node reaches no quorum of the replicas.
	// Then there will be no leader until a node is back, and who asks wants to know. A
	// connection that breaks and comes back takes less.
	quorumWait = time.Second
)

// leaderlessError answers a question to shards without a leader. Its text says what is
// missing, as far as this node can tell.
type leaderlessError struct{ text string }

func (e *leaderlessError) Error() string { return e.text }

// Is makes errors.Is(err, store.ErrUnavailable) true.
func (e *leaderlessError) Is(target error) bool { return target == store.ErrUnavailable }

// leaderless explains why a shard does not answer; err is what came of the last attempt.
func (r *Router) leaderless(id telemetry.ShardID, err error) error {
	var nl *rpc.NotLeaderError
	away, of := r.away(id), len(r.dir.Replicas(id))
	switch {
	case !r.quorum(id):
		is := "are"
		if of-len(away) == 1 {
			is = "is"
		}
		return &leaderlessError{fmt.Sprintf("shard %d has no leader: %d of %d replicas %s reachable, %s", id, of-len(away), of, is, silent(away))}
	case errors.As(err, &nl):
		return &leaderlessError{fmt.Sprintf("shard %d has no leader, although a quorum of its replicas is reachable: an election may be in progress", id)}
	}
	return fmt.Errorf("query shard %d: %w: %w", id, err, store.ErrUnavailable)
}

// shardsNamed bounds the shards that an error lists.
const shardsNamed = 5

// severalLeaderless does the same for a question to all shards.
func (r *Router) severalLeaderless(ids []telemetry.ShardID) error {
	var names, away []string
	for _, id := range ids {
		if len(names) < shardsNamed {
			names = append(names, strconv.Itoa(int(id)))
		}
		if !r.quorum(id) {
			away = append(away, r.away(id)...)
		}
	}
	if len(ids) > shardsNamed {
		names = append(names, "...")
	}
	why := "an election may be in progress"
	if len(away) > 0 {
		slices.Sort(away)
		why = silent(slices.Compact(away))
	}
	return &leaderlessError{fmt.Sprintf("%d of %d shards have no leader (%s): %s", len(ids), r.dir.Groups(), strings.Join(names, ", "), why)}
}

// silent says that peers do not answer, by the names of their nodes, and what to do.
func silent(peers []string) string {
	names := make([]string, len(peers))
	for i, p := range peers {
		names[i] = p
		if id, _, err := cluster.SplitPeer(p); err == nil {
			names[i] = string(id)
		}
	}
	if len(names) == 1 {
		return "node " + names[0] + " is unreachable: start it"
	}
	last := len(names) - 1
	return "nodes " + strings.Join(names[:last], ", ") + " and " + names[last] + " are unreachable: start them"
}

// away lists the peers with a replica of a shard that this node does not reach.
func (r *Router) away(id telemetry.ShardID) []string {
	return slices.DeleteFunc(slices.Clone(r.dir.Replicas(id)), func(p string) bool { return p == r.self || r.caller.Connected(p) })
}

// quorum reports whether this node reaches enough replicas of a shard to elect a leader.
func (r *Router) quorum(id telemetry.ShardID) bool {
	return 2*len(r.away(id)) < max(1, len(r.dir.Replicas(id)))
}

// search is one search for the leaders of shards.
type search struct {
	began time.Time
	cut   time.Time // since when no quorum is reached, zero while one is
}

// over reports whether to give up.
func (s *search) over(now time.Time, quorum bool) bool {
	switch {
	case quorum:
		s.cut = time.Time{}
	case s.cut.IsZero():
		s.cut = now
	}
	return now.Sub(s.began) >= leaderWait || !quorum && now.Sub(s.cut) >= quorumWait
}
