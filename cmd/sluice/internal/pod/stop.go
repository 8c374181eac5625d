package pod

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/lib/retry"
	"github.com/sluice-iot/sluice/telemetry"
)

// End is what a pod knows when it is deleted.
type End struct {
	Name   string // of the pod: that of its StatefulSet, a dash and a number
	Volume string

	Linger    time.Duration // until Services send nobody here any more
	QuorumMax time.Duration // the longest wait for other nodes to be back
	LeaveMax  time.Duration // the longest time to give the replicas away
}

// zonesSafe is how many zones it takes to survive the loss of one.
const zonesSafe = 3

// Stop returns when the node may be sent SIGTERM. c is the node itself.
func (p *Pod) Stop(ctx context.Context, e End, c Cluster) error {
	set, number, ok := ordinal(e.Name)
	if !ok {
		return fmt.Errorf("%q is not a StatefulSet pod", e.Name)
	}
	began := time.Now()
	defer func() { retry.Wait(ctx, e.Linger-time.Since(began)) }()
	s, err := p.statefulSet(ctx, set)
	switch refused := code(err); {
	case refused == http.StatusNotFound || refused == http.StatusUnauthorized || refused == http.StatusForbidden || err == nil && s.Spec.Replicas == 0:
		return nil // all nodes stop: the release is uninstalled, or paused
	case err != nil:
		p.say("this node stays a member: cannot determine whether the StatefulSet was scaled in: %v", err)
	case number >= s.Spec.Replicas:
		if err = p.leave(ctx, e, c); err == nil {
			return nil
		}
		err = fmt.Errorf("%s stays a member, with its data: %w", e.Name, err)
		p.say("%v", err)
	}
	return errors.Join(err, p.awaitQuorum(ctx, e, c))
}

// ordinal takes the name of a pod apart.
func ordinal(name string) (set string, number int, ok bool) {
	i := strings.LastIndexByte(name, '-')
	number, err := strconv.Atoi(name[i+1:])
	return name[:max(i, 0)], number, i > 0 && err == nil
}

// awaitQuorum holds a stop back that would stop shards. A disruption budget does that for evictions alone: a
// rolling update deletes the last pod whatever has become of the first.
func (p *Pod) awaitQuorum(ctx context.Context, e End, c Cluster) error {
	ctx, cancel := context.WithTimeout(ctx, e.QuorumMax)
	defer cancel()
	return p.until(ctx, func() error {
		ctx, cancel := context.WithTimeout(ctx, requestMax)
		defer cancel()
		st, err := c.Status(ctx)
		if err != nil {
			p.say("this node is not responding, stopping without waiting: %v", err)
			return nil
		}
		return needed(&st, telemetry.NodeID(e.Name))
	})
}

// needed is an error while shards have a quorum with the node and none without it, and could have.
func needed(st *v1.Status, self telemetry.NodeID) error {
	away := map[telemetry.NodeID]bool{}
	for _, n := range st.Nodes {
		away[n.ID] = n.State == v1.NodeDead || n.State == v1.NodeSuspect
	}
	var missed []string
	shards := 0
	for _, s := range st.Shards {
		var missing []string
		all, votes := len(s.Replicas), false
		for _, r := range s.Replicas {
			switch {
			case slices.ContainsFunc(st.Moves, func(m v1.Move) bool { return m.Shard == s.ID && m.To == r.Node }) && r.Role == v1.RoleNonvoter:
				all-- // it is not one of them yet
			case away[r.Node] || r.Role == v1.RoleNonvoter:
				missing = append(missing, string(r.Node))
			case r.Node == self:
				votes = true
			}
		}
		if votes && len(missing) > 0 && all-len(missing) == all/2+1 {
			shards, missed = shards+1, append(missed, missing...)
		}
	}
	if shards == 0 {
		return nil
	}
	slices.Sort(missed)
	return fmt.Errorf("%d shards would lose their quorum without %s, until %s is back", shards, self, strings.Join(slices.Compact(missed), ", "))
}

// leave gives the replicas away and evicts the node, whose process then ends, and this one with it.
func (p *Pod) leave(ctx context.Context, e End, c Cluster) error {
	ctx, cancel := context.WithTimeout(ctx, e.LeaveMax)
	defer cancel()
	set, number, _ := ordinal(e.Name)
	self, wanted, heard := telemetry.NodeID(e.Name), number, time.Now()
	var stays error
	err := p.until(ctx, func() error {
		if s, err := p.statefulSet(ctx, set); err == nil {
			wanted = s.Spec.Replicas
		} else if code(err) == http.StatusNotFound || code(err) == http.StatusUnauthorized {
			wanted = 0
		}
		if wanted > number || wanted == 0 {
			stays = fmt.Errorf("the StatefulSet was scaled again, to %d", wanted)
			return nil
		}
		st, err := c.Status(ctx)
		if err != nil {
			if time.Since(heard) < askMax {
				return err
			}
			stays = err
			return nil
		}
		heard = time.Now()
		i := slices.IndexFunc(st.Nodes, func(n v1.Node) bool { return n.ID == self })
		if st.ClusterID == "" {
			return nil // it has never been a member
		}
		if i < 0 || len(st.Shards) == 0 {
			return errors.New("the node has not reached its cluster yet")
		}
		if stays = enoughStay(&st, set, wanted); stays != nil {
			return nil
		}
		if st.Nodes[i].State != v1.NodeDraining {
			if err := c.Leave(ctx, surplus(&st, set, wanted)...); err != nil { // together, so that no replica moves twice
				return err
			}
		}
		if err := turn(&st, set, number); err != nil {
			return err
		}
		// Whoever went before has left the meta group by then: several voters that end at once would take its quorum along.
		retry.Wait(ctx, e.Linger)
		if err := mark(filepath.Join(e.Volume, leftFile), st.ClusterID); err != nil {
			return err
		}
		p.say("%s has no replicas left and is leaving the cluster", self)
		return c.Evict(ctx, self)
	})
	return errors.Join(err, stays)
}

// surplus are the nodes that run, and whose pods are not wanted.
func surplus(st *v1.Status, set string, wanted int) (out []telemetry.NodeID) {
	for _, n := range st.Nodes {
		if of, number, ok := ordinal(string(n.ID)); ok && of == set && number >= wanted && n.State != v1.NodeDead {
			out = append(out, n.ID)
		}
	}
	return out
}

// enoughStay is an error if the pods that are wanted cannot keep the shards as safe as they are.
func enoughStay(st *v1.Status, set string, wanted int) error {
	nodes, zones, zonesNow := 0, map[telemetry.Zone]bool{}, map[telemetry.Zone]bool{}
	for _, n := range st.Nodes {
		zonesNow[n.Zone] = true
		if of, number, ok := ordinal(string(n.ID)); !ok || of != set || number < wanted {
			nodes, zones[n.Zone] = nodes+1, true
		}
	}
	if nodes < st.Replicas {
		return fmt.Errorf("%d nodes cannot hold %d replicas of each shard: scale out again", nodes, st.Replicas)
	}
	if len(zones) < min(len(zonesNow), zonesSafe) {
		return fmt.Errorf("the other nodes are in %d of %d zones: scale out again", len(zones), len(zonesNow))
	}
	return nil
}

// turn is nil when a node has no replica, and those with higher numbers have gone.
func turn(st *v1.Status, set string, number int) error {
	self, held := telemetry.NodeID(fmt.Sprintf("%s-%d", set, number)), 0
	for _, s := range st.Shards {
		if slices.ContainsFunc(s.Replicas, func(r v1.Replica) bool { return r.Node == self }) {
			held++
		}
	}
	if held > 0 {
		return fmt.Errorf("%d replicas have yet to move from %s to other nodes", held, self)
	}
	if before := surplus(st, set, number+1); len(before) > 0 {
		return fmt.Errorf("%s must leave first", before[len(before)-1])
	}
	return nil
}

// mark writes a file that is there when the volume is used again.
func mark(path, text string) error {
	f, err := os.Create(path)
	if err != nil {
		return err
	}
	_, err = f.WriteString(text)
	return errors.Join(err, f.Sync(), f.Close())
}
