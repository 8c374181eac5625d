// Package traffic measures what a node has taken in lately: messages per second by outcome, the time until they were
// acknowledged, and the devices that send most. Measurements of shards and of nodes can be added up.
//
// Its memory is fixed and it has no timer: time moves on with what is counted and asked. Times are durations since any
// moment before the first message, from a monotonic clock. Nothing here is safe for concurrent use, and nothing is
// replicated or stored.
//
//	var w traffic.Window
//	var c traffic.Counts
//	c.Count(telemetry.Applied, took)
//	w.Add(now, &c)
//	perSecond := w.Rates(later).Outcomes[telemetry.Applied]
package traffic
