// Package rebalance brings the replicas of shards to the nodes where they should be: after a node
// has joined, drains or is evicted, and when another number of copies is wanted.
//
// Three parts work by way of the meta group's state alone:
//
//   - Next is the plan: which replicas should begin to move now. It is pure, and so are LookAhead
//     and Preview, which say where all that leads to, and by which moves.
//   - A Mover records the plan as intents. It runs on every node and acts on the leader of the
//     meta group.
//   - A Follower runs on every node and opens and closes its replicas as table and intents say. The
//     leader of a shard then changes the members of its group (package shard), and reports the end
//     of a move by Settled.
//
// # Invariants
//
//   - A step is a compare-and-set in the meta group, and can be repeated after a crash.
//   - A node takes part in at most two moves.
//   - A shard that has no leader, has a replica on a node that is away, or is under repair, is left
//     alone: a change of its members could cost it its quorum.
//   - Nothing is deleted only because a node does not know it: a replica goes when the state of
//     this start, or of a later one, has it elsewhere.
//
// It does not choose the places (package placement), and does not decide who is away.
//
//	plan := rebalance.Next(st, leaving, away, nil) // a dry run
//	go rebalance.NewMover(logger, meta, present, health).Run(ctx)
package rebalance
