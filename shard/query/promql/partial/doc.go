// Package partial combines the results that Prometheus' engine computes for disjoint sets of devices.
//
// A shard adds the series of each batch of devices to a [Result], and encodes it. The answering node merges the frames of all
// shards into a Result of the same kind. Apart from rounding, the outcome does not depend on the order or the size of the parts.
// Only a quantile keeps a value for each input sample; the memory of other aggregations follows their output.
//
// A Result is not safe for concurrent use. ../engine/FORMAT.md describes the frames.
package partial
