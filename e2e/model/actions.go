package model

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/sluice-iot/sluice/api/client"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
)

// action is something that an operator, a device or a failure does to the cluster.
type action struct {
	name   string
	weight int // relative frequency among the possible actions
	class  class
	// args returns the valid arguments, or none if the action is impossible now. It must not depend on timing.
	args func(r *run) []int
	// do performs the action and leaves all members running.
	do func(r *run, ctx context.Context, arg int) error
}

// class tells the drawer how to treat an action.
type class int

const (
	optional class = iota // some seeds disable it
	always
	rewinds // optional, and returns to a checkpoint
	extra   // drawn from a separate sequence, so that a seed keeps its other steps
)

const shardsMax = 4

// actions lists everything that a plan can contain. Actions that need an earlier one have higher weights.
var actions = []action{
	{"check", 2, always, func(*run) []int { return once(true) }, (*run).check},
	{"resend", 2, always, func(*run) []int { return once(true) }, (*run).resend},
	{"feed", 0, always, func(*run) []int { return upTo(recordingParts+1, true) }, (*run).feed},
	{"delete", 3, optional, func(r *run) []int { return upTo(len(devices), true) }, (*run).deleteDevice},
	{"revoke", 1, optional, func(*run) []int { return upTo(len(devices), true) }, (*run).revoke},
	{"replay-letters", 1, optional, func(r *run) []int { return once(r.postgres && !r.databaseDown) }, (*run).replayLetters},

	{"kill", 2, optional, func(r *run) []int { return upTo(len(r.members()), true) }, (*run).killOne},
	{"kill-all", 1, optional, func(r *run) []int { return once(len(r.members()) > 1) }, (*run).killAll},
	{"resize", 4, optional, (*run).otherShardCounts, (*run).resize},
	{"add-node", 1, optional, func(r *run) []int {
		return once(len(r.members()) == r.plan.Nodes && r.upgraded && len(r.cluster.Nodes()) < 6)
	}, (*run).addNode},
	{"remove-node", 4, always, (*run).removableNodes, (*run).removeNode},
	{"upgrade", 12, always, func(r *run) []int { return once(r.previous) }, (*run).upgrade},
	{"finish-upgrade", 12, always, func(r *run) []int { return once(!r.previous && !r.upgraded) }, (*run).finishUpgrade},

	{"backup", 3, optional, func(r *run) []int { return upTo(2, r.series == nil) }, (*run).createBackup},
	{"series", 3, optional, func(r *run) []int { return once(r.series == nil) }, (*run).startSeries},
	{"restore", 4, rewinds, func(r *run) []int { return upTo(min(2, len(r.backups)), r.upgraded && !r.databaseDown) }, (*run).restore},
	{"lose-region", 6, rewinds, func(r *run) []int { return once(r.upgraded && r.databaseCopied) }, (*run).loseRegion},

	{"snapshot", 3, optional, func(*run) []int { return upTo(2, true) }, (*run).takeSnapshot},
	{"rollback-all", 5, rewinds, func(r *run) []int { return upTo(2, r.upgraded && r.snapshot != nil) }, (*run).rollBackAll},
	{"rollback-one", 3, optional, (*run).nodesInSnapshot, (*run).rollBackOne},
	{"recover", 3, rewinds, func(r *run) []int { return upTo(3, r.upgraded && !r.databaseDown && r.hasOriginalNodes(3)) }, (*run).recoverFrom},
	{"clone", 1, optional, func(r *run) []int { return upTo(len(r.members()), r.upgraded && r.plan.Nodes > 1) }, (*run).clone},

	{"db-stop", 1, optional, func(r *run) []int { return once(r.server != nil && !r.databaseDown) }, (*run).stopDatabase},
	{"db-start", 6, always, func(r *run) []int { return once(r.databaseDown) }, (*run).startDatabase},
	{"db-copy", 4, optional, func(r *run) []int { return once(r.server != nil && !r.databaseDown && !r.databaseCopied) }, (*run).copyDatabase},
	{"db-failover", 3, optional, func(r *run) []int { return once(r.databaseCopied) }, (*run).failOver},
	{"db-sort", 6, optional, func(r *run) []int { return once(r.canSort()) }, (*run).sortChunks},

	{"correct", 3, optional, func(r *run) []int { return upTo(len(devices), r.hasMarks() && !r.databaseDown) }, (*run).correct},

	{"backlog", 0, always, func(r *run) []int { return upTo(len(devices), true) }, (*run).drainBacklog},
	{"db-chunk", 0, always, func(r *run) []int { return once(r.canMeetAtChunk()) }, (*run).meetAtChunk},
	{"site-resend", 0, always, func(r *run) []int { return once(true) }, (*run).resendThroughSite},

	{"migrate", 0, extra, func(r *run) []int {
		return upTo(disturbances, r.upgraded && !r.postgres && (!r.plan.Tier || r.erasesTier))
	}, (*run).migrate},
	{"expire", 0, extra, func(r *run) []int { return once(r.hasMarks() && !r.databaseDown) }, (*run).expire},
	{"age", 0, extra, func(r *run) []int { return once(r.plan.Tier && !r.databaseDown) }, (*run).age},
	{"slip", 0, extra, (*run).possibleSlips, (*run).slip},
}

func actionNamed(name string) *action {
	if i := slices.IndexFunc(actions, func(a action) bool { return a.name == name }); i >= 0 {
		return &actions[i]
	}
	return nil
}

// upTo returns the arguments 0 to n-1 if the action is possible.
func upTo(n int, possible bool) (args []int) {
	for i := 0; possible && i < n; i++ {
		args = append(args, i)
	}
	return args
}

// once returns the only argument of an action that needs none.
func once(possible bool) []int { return upTo(1, possible) }

func (r *run) otherShardCounts() []int {
	return slices.DeleteFunc(upTo(shardsMax+1, r.upgraded && !r.databaseDown), func(n int) bool { return n == 0 || n == r.shards })
}

// hasOriginalNodes reports whether the members are the n nodes that all nodes have as gossip seeds.
func (r *run) hasOriginalNodes(n int) bool {
	return r.plan.Nodes == n && slices.Equal(r.members(), r.cluster.Nodes()[:n])
}

// removableNodes are the added node and, if it has taken over the zone of the first one, that one.
func (r *run) removableNodes() []int {
	switch {
	case len(r.members()) == r.plan.Nodes || r.databaseDown || !r.upgraded:
		return nil
	case r.plan.Nodes == 1:
		return []int{1} // the first is the only gossip seed
	}
	return []int{0, r.plan.Nodes}
}

func (r *run) nodesInSnapshot() []int {
	nodes, s := r.members(), r.snapshot
	possible := r.upgraded && r.plan.Nodes > 1 && s != nil && !s.restored
	return slices.DeleteFunc(upTo(len(nodes), possible), func(i int) bool { return !slices.Contains(s.nodes, nodes[i]) })
}

// killOne kills a node, and restarts it after further writes if the others have a quorum.
func (r *run) killOne(ctx context.Context, i int) error {
	n := r.members()[i]
	if err := kill(n); err != nil {
		return err
	}
	if r.plan.Nodes > 1 {
		if err := r.work(ctx); err != nil {
			return err
		}
	}
	return r.restart(ctx, n)
}

func (r *run) killAll(ctx context.Context, _ int) error {
	if err := kill(r.members()...); err != nil {
		return err
	}
	return r.restart(ctx, r.members()...)
}

func (r *run) resize(ctx context.Context, shards int) error {
	r.shards = shards
	err := r.callAttended(ctx, func(ctx context.Context, cl *client.Client) error {
		s, err := cl.Sharding(ctx, 0)
		switch {
		case err != nil:
			return err
		case s.Resize != nil:
			return fmt.Errorf("resize is in progress: %+v", *s.Resize)
		case s.Shards != shards:
			return errors.Join(cl.Resize(ctx, shards), fmt.Errorf("the cluster has %d shards; last failure: %q", s.Shards, s.Failed))
		}
		return nil
	})
	if err != nil {
		return err
	}
	return r.waitStable(ctx)
}

// addNode starts an empty node in the zone of the first one.
func (r *run) addNode(ctx context.Context, _ int) error {
	r.logsTruncated = true
	nodes := r.members()
	n, err := r.cluster.Add(nodes[0].Zone)
	if err != nil {
		return err
	}
	if n.Cmd[0] != r.binary() || r.configured { // the cluster was created with the previous release, or with files
		if err := errors.Join(wipe(n), r.up(n)); err != nil {
			return err
		}
	}
	r.setMembers(append(nodes, n))
	return r.waitStable(ctx)
}

func (r *run) removeNode(ctx context.Context, i int) error {
	n := r.members()[i]
	r.setMembers(slices.DeleteFunc(r.members(), func(x *devcluster.Node) bool { return x == n }))
	err := r.callAttended(ctx, func(ctx context.Context, _ *client.Client) error {
		_, err := r.sluice(ctx, "nodes", "remove", n.ID)
		return err
	})
	if err := errors.Join(err, wipe(n)); err != nil {
		return err
	}
	return r.waitStable(ctx)
}

// upgrade restarts one node after the other with the binary under test.
func (r *run) upgrade(ctx context.Context, _ int) error {
	r.previous = false
	for _, n := range r.members() {
		if err := n.Terminate(); err != nil {
			return err
		}
		if err := r.restart(ctx, n); err != nil {
			return err
		}
		if err := r.work(ctx); err != nil {
			return err
		}
	}
	return nil
}

func (r *run) finishUpgrade(ctx context.Context, _ int) error {
	r.upgraded = true
	return r.call(ctx, func(ctx context.Context, cl *client.Client) error {
		_, err := cl.FinishUpgrade(ctx)
		return err
	})
}

// devices are enough to have some in every shard.
var devices = func() (ids []string) {
	for i := range 8 {
		ids = append(ids, "d"+strconv.Itoa(i))
	}
	return ids
}()
