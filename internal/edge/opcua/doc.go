// Package opcua subscribes to the variables of one OPC UA server. The manual is docs/guides/edge/opcua.md.
//
// One goroutine sends one Publish request at a time, and acknowledges a notification once the queue has admitted it. The
// backlog therefore stays in the server's queues. After a lost connection, the session is activated on a new secure
// channel, and missing notifications are requested again.
//
// The package uses the transport, secure channel and codec of gopcua, but not its Client. In v0.9.4, that type verifies
// the session against whichever certificate the server returns, leaves the channel's reader running if opening fails,
// and imports expvar.
package opcua
