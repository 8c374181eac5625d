// Package peers compares devices that should behave alike, on one summary per sensor and step. docs/guides/peers.md defines the
// results.
//
// A [Group] finds the devices that differ from the others. A [History] decides whether the anomaly of one device is something
// that all of them do. Both only compute: the caller reads the summaries and keeps the alerts. They are not safe for concurrent use.
package peers
