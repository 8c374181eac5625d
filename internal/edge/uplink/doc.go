// Package uplink connects an edge agent to its cluster: one MQTT 5 connection over mTLS, optionally through an HTTP proxy.
// It sends the queue's batches and events, reports the agent's status, and shares the connection with edge.Service
// implementations.
//
// An item leaves the queue only after its PUBACK. Any failure closes the connection, and the next one starts again from the
// oldest unacknowledged items.
package uplink
