// Package alertlog is the shard component that records which alerts each receiver has been notified of, like the
// notification log of Alertmanager. An alert is an anomaly that package shard/device/anomalies has announced to receivers.
//
// The log has a state per alert and receiver, so a
// failing receiver delays no other, and an alert can be held back by a silence or sent again.
//
// # What it owns
//
// The names of the cluster's receivers, and a copy of each alert until it has closed and every receiver is done with
// it. Without receivers it is empty.
//
// # Invariants
//
//   - Only a committed [Record] request changes what is due, so delivery is at least once across failover.
//   - A receiver that was notified of an alert is notified of its end, whatever routes and silences say by then.
//   - A shard keeps at most [ClosedMax] closed alerts. Those beyond are counted and named in [Status].
//   - Stored alerts are immutable, so queries and snapshots read them without the lock.
//   - A change costs logarithmic time, and a query with a [Cursor] reads only changes.
//
// Routes and silences are not replicated here. Package internal/features/alerts/notify passes them with each [Query], sends the result
// and records it. FORMAT.md has the encoding.
package alertlog
