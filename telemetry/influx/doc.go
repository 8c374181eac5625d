// Package influx reads InfluxDB line protocol into telemetry payloads. The syntax is that of
// github.com/influxdata/line-protocol; what a point means is decided by package series and by
// telemetry/PAYLOAD.md.
//
// A line that is no point costs itself: Reader goes on behind it and remembers why. [Reader.NextMessages]
// decodes the common kind of line without the detour through JSON.
//
//	r := influx.NewReader(body, rule, influx.Nanosecond)
//	for {
//		payload, line, err := r.Next(nil) // many points at a time
//	}
//	r.Rejected()
package influx
