// Package headroom estimates the share of a node's capacity that is still free, now and after the loss of a zone.
//
// CPU use alone cannot tell. A node with spare CPU commits many small batches, and makes them larger as the load grows, so it
// looks busy long before it is full. The estimate therefore divides the measured CPU time between messages and batches, in the
// proportion of their counts times fixed weights, and treats the batches that a saturated node would not make as free. The
// machine's speed cancels out of that proportion. Queries and deliveries to subscribers are never free.
//
// A Meter holds two minutes of counters in memory. Nothing is replicated, and nothing depends on the estimate but its alarm.
package headroom
