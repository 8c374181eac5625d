// Package feed is the replicated state of the feed in one shard: its consumers and their committed positions.
//
// Package shard/tail reads a shard's feed from the log and the store, and package internal/features/feed combines the shards.
// DESIGN.md explains all three, and FORMAT.md has the encodings.
package feed
