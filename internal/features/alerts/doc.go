// Package alerts manages rules and the settings of the detectors, and serves alerts over HTTP. Its subpackages
// take an alert from a condition to a
// notification:
//
//   - rules evaluates conditions in shards and edge agents. Rules, detectors and models open alerts in the list of
//     their shard (package shard/device/anomalies), from which they are flushed to the store.
//   - alertlog records in each shard which alerts each receiver has accepted.
//   - notify groups the alerts of all shards and sends them.
//   - history lists alerts from the shards and the store.
//   - convert turns stored alerts into the documents of package api/v1/alertapi.
package alerts
