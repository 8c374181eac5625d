// Package scan reads the readings of many devices of one shard in a single pass. PromQL, buckets, exports and rule tests
// all use it.
//
// A consumer gives a [Request] to a [Source], and receives [Slice] values in order of device and time. They combine the
// store, the unflushed log and the shards that had a device before a resize. Each reading appears once, and deleted
// readings are omitted.
//
// A store only lists its [Page] values. [Merge] loads a page when it reaches the page's first device, and keeps the selected
// rows of the later devices, so each page is decoded once. If those rows exceed [Request.Memory], it keeps fewer devices
// and loads the page again for the others.
package scan
