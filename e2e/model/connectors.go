package model

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
)

// With Plan.Connectors, a source reads one JetStream stream and a sink writes another. The streams outlive every loss of the
// cluster, so a return to a checkpoint must lose no reading of the source.
const (
	sourceKind    = "source"
	sourceSensor  = "streamed"
	sourceDevices = 4
)

// streams is the other side of the connectors.
type streams struct {
	js        jetstream.JetStream
	published atomic.Int64 // the stream IN has the values from 1 to this one
	read      uint64       // messages of the stream OUT that are in delivered
	delivered map[key]bool
}

func sourceDevice(value int64) string { return fmt.Sprint("streamed-", value%sourceDevices) }

func (r *run) startConnectors(ctx context.Context) error {
	conn, err := nats.Connect(r.cfg.NATS, nats.Timeout(r.cfg.Timeout))
	if err != nil {
		return fmt.Errorf("connect to NATS: %w", err)
	}
	js, err := jetstream.New(conn, jetstream.WithDefaultTimeout(r.cfg.Timeout))
	if err != nil {
		conn.Close()
		return err
	}
	r.streams = &streams{js: js, delivered: map[key]bool{}}
	for _, name := range []string{"IN", "OUT"} {
		_ = js.DeleteStream(ctx, name) // only an earlier run can have left one
		if _, err := js.CreateStream(ctx, jetstream.StreamConfig{Name: name, Subjects: []string{name + ".>"}}); err != nil {
			return fmt.Errorf("create stream %s: %w", name, err)
		}
	}
	return r.call(ctx, func(ctx context.Context, cl *client.Client) error {
		cfg := v1.ConnectorConfig{Type: v1.ConnectorNATS, Servers: []string{r.cfg.NATS}, Stream: "IN"}
		_, sourceErr := cl.PutConnector(ctx, v1.ConnectorSource, "in", cfg)
		cfg.Stream, cfg.Subject = "OUT", "OUT"
		_, sinkErr := cl.PutConnector(ctx, v1.ConnectorSink, "out", cfg)
		return errors.Join(sourceErr, sinkErr)
	})
}

// writeToSource adds a message to the stream. Every third has no timestamp.
func (w *writer) writeToSource(ctx context.Context) error {
	if w.streams == nil {
		return nil
	}
	value := w.streams.published.Add(1)
	timestamp := ""
	if value%3 > 0 {
		timestamp = fmt.Sprintf(`"timestamp":%d,`, time.Now().UnixMicro())
	}
	payload := fmt.Appendf(nil, `{%s"sensors":{%q:%d}}`, timestamp, sourceSensor, value)
	_, err := w.streams.js.Publish(context.WithoutCancel(ctx), "IN."+sourceDevice(value), payload) // the outcome must be known
	return err
}

// checkConnectors requires each message of the source once, and every stored reading in the sink's stream.
func (r *run) checkConnectors(ctx context.Context, cl *client.Client) error {
	if r.streams == nil {
		return nil
	}
	lossy := r.postgres && r.follower.mayDrop
	counts := map[int64]int{}
	for d := range int64(sourceDevices) {
		if err := each(cl.Readings(ctx, client.ReadingsQuery{Device: sourceDevice(d)}), func(x v1.Reading) { counts[int64(x.Value)]++ }); err != nil {
			return err
		}
	}
	for value := r.streams.published.Load(); value > 0; value-- {
		if n := counts[value]; n > 1 || n == 0 && !lossy {
			return fmt.Errorf("message %d of the source is stored %d times", value, n)
		}
	}
	err := r.streams.readSink(ctx)
	r.model.each(readingKind, func(k key, v values) {
		if err == nil && !lossy && v.is(present) && !r.streams.delivered[k] && !r.follower.excused[k] {
			err = fmt.Errorf("the sink has not delivered %v", k)
		}
	})
	return err
}

// readSink reads the sink's stream to its end.
func (s *streams) readSink(ctx context.Context) error {
	out, err := s.js.Stream(ctx, "OUT")
	if err != nil {
		return err
	}
	for ; s.read < out.CachedInfo().State.LastSeq; s.read++ {
		m, err := out.GetMsg(ctx, s.read+1)
		if err != nil {
			return err
		}
		var record v1.FeedRecord
		if err := json.Unmarshal(m.Data, &record); err != nil {
			return permanent{fmt.Errorf("decode a record of the sink: %w", err)}
		}
		if k, ok := feedKey(&record); ok {
			s.delivered[k] = true
		}
	}
	return nil
}
