// Package tap copies the publishes that a node receives, with their outcome, for people who watch a topic filter.
//
// A watch is no MQTT subscription. It also sees refused publishes, changes no routing and no acknowledgement, and is read by
// polling, so a slow reader holds nothing back. All readers of a filter share one watch.
//
// # Invariants
//
//   - Without a watch, a publish costs one atomic load. With watches, it costs one comparison of topics for each. Only a
//     publish within the rate of a watch is copied, and the others are counted.
//   - A node has at most 32 watches of 1 MiB each. A watch ends when nobody has read it for two minutes.
//   - Nothing is replicated or written to disk, and there is no goroutine.
//
// All methods may be called from any goroutine. Active and Offer accept a nil Tap.
package tap
