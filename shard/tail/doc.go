// Package tail serves the feed of one shard on its leader: the accepted readings in the order of the log, from the log while it
// has them and from the store afterwards. Both give the same records in the same order.
//
// A Reader owns no goroutine. The readers of a node share a Cache of decoded flushes. Package shard/device/feed has the design.
package tail
