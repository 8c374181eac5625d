// Package peers runs the comparisons of package peers in a cluster, beside the write path.
//
// The meta leader runs one goroutine per comparison, which reads each step's means with a bucket query and posts findings, and one
// that settles the pending anomalies of the detectors. Nothing is stored: a new leader reads the window again and takes over the
// open alerts, so backups, resizes and deletions need no code here. Findings have deterministic IDs, which makes retries harmless.
// If the service fails, shards release pending anomalies by themselves.
//
// The exported methods are safe for concurrent use on any node.
package peers
