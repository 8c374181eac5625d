package main

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/retry"
	"github.com/sluice-iot/sluice/internal/protocol/publisher"
)

// load describes the devices of a site.
type load struct {
	devices, connections int
	interval             time.Duration // between the timestamps of a device
	messages             int           // planned in total; the timestamps end about now
}

// fleet publishes a recording with QoS 1. Its devices take turns, and each begins at another row and time.
type fleet struct {
	load
	site       string
	recording  *recording
	publishers []*publisher.Publisher
	clocks     []time.Time
	sent       int
	acked      atomic.Int64
	refusal    atomic.Pointer[publisher.Result]
	observe    func(at time.Time, r *row) // may be nil
}

func (b *testbed) newFleet(g *gateway, l load) (*fleet, error) {
	f := &fleet{load: l, site: g.name, recording: b.recording}
	start, rng := time.Now().Add(-time.Duration(l.messages/l.devices+2)*l.interval), rand.New(rand.NewPCG(1, 1))
	for range l.devices {
		f.clocks = append(f.clocks, start.Add(time.Duration(rng.Int64N(int64(l.interval)))).Truncate(time.Second))
	}
	for i := range l.connections {
		p, err := publisher.New(slog.New(slog.DiscardHandler), publisher.Config{
			Brokers: []string{g.address}, ClientID: device(f.site, i), Window: max(1, 1000/l.connections),
		})
		if err != nil {
			return nil, err
		}
		f.publishers = append(f.publishers, p)
		g.onClose(func() { p.Close() })
	}
	return f, nil
}

func device(site string, i int) string { return fmt.Sprint(site, "-", i) }

func topic(site string, i int) string { return "devices/" + device(site, i) + "/telemetry" }

// send publishes the next n messages without waiting for the last acknowledgements.
func (f *fleet) send(ctx context.Context, n int) error {
	ctx, cancel := context.WithTimeout(ctx, waitTimeout)
	defer cancel()
	rows := f.recording.rows
	for range n {
		d := f.sent % f.devices
		i := (d*len(rows)/f.devices + f.sent/f.devices) % len(rows)
		step := time.Duration(f.recording.step(i) * float64(f.interval)).Round(time.Millisecond)
		f.clocks[d] = f.clocks[d].Add(max(step, time.Millisecond))
		if f.sent++; f.observe != nil {
			f.observe(f.clocks[d], &rows[i])
		}
		payload := fmt.Appendf(nil, `{"timestamp":%q,"sensors":{%s}}`, f.clocks[d].UTC().Format(time.RFC3339Nano), rows[i].json[1:])
		if err := f.publishers[d%f.connections].Publish(ctx, topic(f.site, d), payload, f.count); err != nil {
			return err
		}
	}
	return nil
}

func (f *fleet) count(r publisher.Result) {
	if r.Err == nil && r.Reason < 0x80 {
		f.acked.Add(1)
	} else {
		f.refusal.Store(new(r))
	}
}

// publish is send, and returns when all messages so far are acknowledged.
func (f *fleet) publish(ctx context.Context, n int) error {
	if err := f.send(ctx, n); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, waitTimeout)
	defer cancel()
	for _, p := range f.publishers {
		if err := p.Flush(ctx); err != nil {
			return err
		}
	}
	if refused := int64(f.sent) - f.acked.Load(); refused > 0 {
		return fmt.Errorf("%s refused %d of %d messages, the last with %+v", f.site, refused, f.sent, *f.refusal.Load())
	}
	return nil
}

// pace publishes evenly spaced messages. It fails if the gateway cannot keep up.
func (f *fleet) pace(ctx context.Context, perSecond int, duration time.Duration) error {
	start, gap := time.Now(), time.Second/time.Duration(perSecond)
	for due := gap; due <= duration && retry.Wait(ctx, due-time.Since(start)); due += gap {
		if err := f.send(ctx, 1); err != nil {
			return err
		}
	}
	if late := time.Since(start) - duration; late > duration/4 {
		return fmt.Errorf("%s fell %v behind at %d messages/s", f.site, late, perSecond)
	}
	return f.publish(ctx, 0)
}
