// Package targets is "these devices", for everything that acts on many of them: commands, jobs, rollouts. A [Set] names ids, groups
// and an expression of package shard/device/filter; the [Fleet] of a shard says which of its devices that is.
//
// # Promises
//
//   - A device that is retired or deleted is in no set, however it is named. A suspended one is: what is meant for it waits.
//   - An id counts although the cluster has never heard of it. Groups and expressions range over the devices that have sent
//     something, or have attributes or credentials.
//   - A group is an item of the attribute fleet.group, which no message changes. Policies read the same.
//   - A Fleet is a function of the log, and so is a [Cursor]: a component may keep one, and go on in a later entry.
//
// It owns nothing. A Set in a request or snapshot is the count of its ids and each of them, the same of its groups, and the expression;
// package internal/lib/wire has the encodings.
//
//	m, err := targets.Compile(set.For(shard, shards), at.Now)
//	for c := targets.Cursor(0); c != targets.Done; {
//		c = fleet.Walk(m, c, func(id string) { ... })
//	}
package targets
