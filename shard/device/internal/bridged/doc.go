// Package bridged keeps the bridge.History of each device's topics, so that a shard recognizes the retained messages that
// a bridge replays. A topic is omitted while the memory budget is exhausted; its replays are then stored.
// The snapshot format is in shard/machine/FORMAT.md.
package bridged
