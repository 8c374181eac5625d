package httpapi

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"time"

	"github.com/sluice-iot/sluice/telemetry"
)

// Config holds the identity and the limits of a Server. A limit of 0 is its
// default.
type Config struct {
	Node    telemetry.NodeID // names this node in problems and in the OpenAPI document
	Version string           // of the binary, for the OpenAPI document

	// Middleware wraps every route; nil is none. What it answers itself never
	// reaches a handler.
	Middleware func(http.Handler) http.Handler
	// BeforeRead precedes the routes that read device data. It may wait, and returns their context; nil is none.
	BeforeRead func(context.Context) context.Context

	// BodyBytesMax bounds a telemetry body after decompression (default 64 MiB);
	// more is 413, and what came before stays applied.
	BodyBytesMax int64
	// MessageBytesMax bounds one message of a body (default 512 KiB); a longer
	// one is refused and the others go on.
	MessageBytesMax int
	// InflightBytesMax bounds the messages of all requests that wait for their
	// commit (default 64 MiB); beyond it bodies are read no further.
	InflightBytesMax int64
	// UploadBytesMax bounds the bodies that are being read or handled (default 512 MiB); beyond it large ones take turns.
	UploadBytesMax int64

	// CommitTimeout is how long a request waits for outcomes without hearing of
	// one (default 15 s, more than the ingest path's own 10 s); then they count
	// as unknown and the answer is 503.
	CommitTimeout time.Duration
	// ProgressTimeout cuts a connection that neither takes a byte of the answer
	// nor sends a byte of its body for so long (default 30 s).
	ProgressTimeout time.Duration
	// HeaderTimeout bounds the TLS handshake, and the header of a request (default 45 s).
	HeaderTimeout time.Duration
	// Unfinished is told of a connection that was closed before its first request: at the HeaderTimeout, or earlier to
	// make room. It may be nil, and does not block.
	Unfinished func(remote net.Addr, displaced bool)
	// Heartbeat is the pause between comments on an idle stream (default 15 s);
	// proxies and clients close what is silent for longer than about a minute.
	Heartbeat time.Duration
	// ShutdownTimeout is how long Serve lets requests finish (default 10 s).
	ShutdownTimeout time.Duration

	ConnectionsMax int // open connections, more wait to be accepted (default 4096)
	StreamsMax     int // event streams, more are 503 (default 256)
	ReadsMax       int // queries at a time, each holds a page of up to ~8 MB; more wait for 5 s, then 503 (default 16)
}

// Defaults of Config.
const (
	bodyBytesMaxDefault     = 64 << 20
	messageBytesMaxDefault  = 512 << 10 // as the broker takes
	inflightBytesMaxDefault = 64 << 20
	commitTimeoutDefault    = 15 * time.Second
	progressTimeoutDefault  = 30 * time.Second
	headerTimeoutDefault    = 45 * time.Second
	heartbeatDefault        = 15 * time.Second
	shutdownTimeoutDefault  = 10 * time.Second
	connectionsMaxDefault   = 4096
	streamsMaxDefault       = 256
	readsMaxDefault         = 16
)

// Validate returns every problem of the configuration.
func (c *Config) Validate() error {
	var problems []error
	for _, n := range []struct {
		name  string
		value int64
	}{
		{"BodyBytesMax", c.BodyBytesMax}, {"MessageBytesMax", int64(c.MessageBytesMax)}, {"InflightBytesMax", c.InflightBytesMax},
		{"CommitTimeout", int64(c.CommitTimeout)}, {"ProgressTimeout", int64(c.ProgressTimeout)}, {"Heartbeat", int64(c.Heartbeat)},
		{"ShutdownTimeout", int64(c.ShutdownTimeout)}, {"ConnectionsMax", int64(c.ConnectionsMax)},
		{"StreamsMax", int64(c.StreamsMax)}, {"ReadsMax", int64(c.ReadsMax)}, {"HeaderTimeout", int64(c.HeaderTimeout)},
	} {
		if n.value < 0 {
			problems = append(problems, fmt.Errorf("%s is %d: use 0 for the default or a positive limit", n.name, n.value))
		}
	}
	d := c.withDefaults()
	if int64(d.MessageBytesMax) > d.BodyBytesMax {
		problems = append(problems, fmt.Errorf("MessageBytesMax %d exceeds BodyBytesMax %d: lower the first or raise the second", d.MessageBytesMax, d.BodyBytesMax))
	}
	if int64(d.MessageBytesMax) > d.InflightBytesMax {
		problems = append(problems, fmt.Errorf("MessageBytesMax %d exceeds InflightBytesMax %d: lower the first or raise the second", d.MessageBytesMax, d.InflightBytesMax))
	}
	return errors.Join(problems...)
}

func (c *Config) withDefaults() Config {
	d := *c
	d.BodyBytesMax = orDefault(d.BodyBytesMax, bodyBytesMaxDefault)
	d.MessageBytesMax = orDefault(d.MessageBytesMax, messageBytesMaxDefault)
	d.InflightBytesMax = orDefault(d.InflightBytesMax, inflightBytesMaxDefault)
	d.UploadBytesMax = orDefault(d.UploadBytesMax, 512<<20)
	d.CommitTimeout = orDefault(d.CommitTimeout, commitTimeoutDefault)
	d.ProgressTimeout = orDefault(d.ProgressTimeout, progressTimeoutDefault)
	d.HeaderTimeout = orDefault(d.HeaderTimeout, headerTimeoutDefault)
	d.Heartbeat = orDefault(d.Heartbeat, heartbeatDefault)
	d.ShutdownTimeout = orDefault(d.ShutdownTimeout, shutdownTimeoutDefault)
	d.ConnectionsMax = orDefault(d.ConnectionsMax, connectionsMaxDefault)
	d.StreamsMax = orDefault(d.StreamsMax, streamsMaxDefault)
	d.ReadsMax = orDefault(d.ReadsMax, readsMaxDefault)
	return d
}

func orDefault[T int | int64 | time.Duration](v, d T) T {
	if v == 0 {
		return d
	}
	return v
}
