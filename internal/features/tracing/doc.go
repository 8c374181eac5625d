// Package tracing follows the recent messages of a device through all nodes. Package shard/trace records them.
package tracing
