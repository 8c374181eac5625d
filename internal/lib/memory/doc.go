// Package memory measures a node's memory against its limit, and derives how much its shards may grow.
//
// A Meter counts the live heap, stacks and runtime metadata. The live heap is known only after a garbage collection, so
// the Meter adds the growth that the shards have charged since. It takes the minimum over several seconds, because a query
// or a flush must not cause refusals. Near the limit it forces collections, so that freed memory is noticed.
//
// Nodes exchange their Room. Each shard leader replicates the smallest Room of its replicas as a device.Budget; see
// shard/DESIGN.md. Kinds of state that a few owners can inflate also have a Quota, which each leader takes from its own node.
package memory
