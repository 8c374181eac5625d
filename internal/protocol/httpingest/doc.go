// Package httpingest serves the HTTP write routes of the cluster and of the edge agent: JSON, NDJSON, SenML, InfluxDB line
// protocol and Prometheus remote write. It streams a body into a Backend, and responds once all outcomes are durable.
//
// It owns the cached responses of idempotent requests, and no goroutine or socket. The caller authenticates requests.
package httpingest
