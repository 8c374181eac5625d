// Package pushdown selects the series and samples of a PromQL query in a shard.
//
// [Load] applies the label matchers to the devices that the shard has in memory, and reads their series in one scan. It keeps only
// the samples that the evaluation can see. A [ListRequest] serves the series and label routes. Together with a [SampleRequest], it
// also serves the queries that cannot be split. Both are paged.
//
// The package defines how readings and rollups become series (labels.go, rollups.go) and how long a sample stays current
// (window.go). declared.go applies the declarations of sensors. It owns nothing; the caller supplies a [Shard]. FORMAT.md describes the messages.
package pushdown
