package ingest

import (
	"time"

	"github.com/sluice-iot/sluice/broker/ingest/traffic"
	"github.com/sluice-iot/sluice/telemetry"
)

// Traffic is what this node has taken in lately, with so many of the devices that send most.
func (i *Intake) Traffic(devices int) traffic.Node {
	if p := i.pipeline.Load(); p != nil {
		return p.Traffic(devices)
	}
	return traffic.Node{}
}

// Traffic is what this node has taken in lately, with so many of the devices that send most.
func (p *Pipeline) Traffic(devices int) traffic.Node {
	out := traffic.Node{Shards: map[telemetry.ShardID]traffic.Rates{}}
	for _, q := range p.homes.Load().queues {
		q.mu.Lock()
		now := time.Since(p.started)
		r := q.window.Rates(now)
		r.Waiting = len(q.waiters)
		for _, b := range q.blocks {
			r.Waiting += len(b.waiters)
		}
		if devices > 0 {
			out.Devices = q.sketch.AppendDevices(out.Devices, now)
		}
		q.mu.Unlock()
		if r.Waiting > 0 || r.Outcomes != (traffic.Rates{}).Outcomes {
			out.Shards[q.id] = r
		}
	}
	out.Devices = traffic.Hottest(out.Devices, devices)
	return out
}

// arrived counts a message that joins the block. mu is held.
func (q *queue) arrived(now time.Time, m *telemetry.Message, t waiter) {
	at := now.Sub(q.pipeline.started)
	if t.began == 0 { // its first message: no other goroutine knows it yet
		t.began = max(1, at)
	}
	if m.Device != "" {
		q.sketch.Count(at, m.Device)
	}
}

// givenUp counts messages that have waited for too long. mu is held.
func (q *queue) givenUp(now time.Time, messages int) {
	var c traffic.Counts
	for range messages {
		c.Count(telemetry.Unknown, 0)
	}
	q.window.Add(now.Sub(q.pipeline.started), &c)
}
