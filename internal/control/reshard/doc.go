// Package reshard changes the number of shards of a running cluster: it splits them, or merges them. Two parts work by way of
// the meta group's state alone, and remember nothing that matters:
//
//   - A [Pauser] on every node holds back what the node would send to shards, for as long as the state says so.
//   - A [Driver] runs on every node and acts on the leader of the meta group. It takes the change through its phases.
//
// [Survey] and [Added] tell what a change would do. DESIGN.md has the reasons.
//
// # Invariants
//
//   - No shard is sealed before every registered node has said that it sends nothing more, and everything is stored.
//   - The number changes in one entry of the meta group, when all that moves is in the logs of the shards that get it.
//     Before that entry an attempt can be undone, after it only finished.
//   - No node sends anything under the new number before every shard has switched to it.
//   - Every step can be repeated, by any driver, also by one that no longer leads.
//
// It moves no rows and no replicas, and removes no Raft group.
//
//	go pauser.Run(ctx)
//	go driver.Run(ctx)
//	err := meta.Propose(ctx, meta.BeginResize{From: st.Shards, To: 48, Added: reshard.Added(st, 48)})
package reshard
