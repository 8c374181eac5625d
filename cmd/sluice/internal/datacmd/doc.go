// Package datacmd implements the commands that send, query and analyze telemetry: query, import,
// simulate, trace, anomalies, detect, mapping, quarantine and deadletter.
package datacmd
