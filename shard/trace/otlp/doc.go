// Package otlp sends the spans of package trace to an OpenTelemetry collector: OTLP over HTTP, as protobuf.
//
// A publish becomes the span "publish", and each of its messages the children gather, commit, score and flush. The node that has
// received the publish makes them all, so no trace context travels through the logs. A flush comes up to minutes
// later; the [Exporter] waits for it by asking a replica, and sends its span then.
//
// It owns a queue of spans and a list of those that wait for their flush, both bounded: what does not fit is counted and
// dropped. Export never blocks. Run is its only goroutine, and sleeps while there is nothing to do.
//
// Why not the SDK of OpenTelemetry: the steps are known only afterwards, as times, so that its API of contexts and live
// spans has nothing to do here, and its exporter for HTTP links gRPC.
//
//	e := otlp.New(logger, reg, otlp.Config{Endpoint: "http://collector:4318", Node: "n0", Zone: "a"})
//	rec := trace.New(reg, trace.Config{Sample: 0.01, Exporter: e})
//	go e.Run(ctx, flushes)
package otlp
