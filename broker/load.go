package broker

import (
	"math"
	runtimemetrics "runtime/metrics"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"

	"github.com/sluice-iot/sluice/shard/device/session"
)

// traffic is what has come in and gone out since the start. Readers and pumps add to it once for a
// batch of packets.
type traffic struct {
	bytesIn, bytesOut, packetsIn, sockets, connects atomic.Int64
}

func (t *traffic) wrote(out []byte, inserts []insert) {
	n := len(out)
	for i := range inserts {
		n += len(inserts[i].body)
	}
	t.bytesOut.Add(int64(n))
}

// averages are rates over the last minutes, as people know them from mosquitto and Unix.
type averages struct {
	mu      sync.Mutex
	at      time.Time // of the last sample
	totals  [rates]float64
	average [rates][len(loadMinutes)]float64 // per minute
	clients int                              // the most that were connected at a sample
	heap    uint64                           // the largest at a sample
}

const (
	messagesReceived = iota
	messagesSent
	publishReceived
	publishSent
	publishDropped
	bytesReceived
	bytesSent
	sockets
	connections
	rates
)

var (
	rateNames   = [rates]string{"messages/received", "messages/sent", "publish/received", "publish/sent", "publish/dropped", "bytes/received", "bytes/sent", "sockets", "connections"}
	loadMinutes = [...]int{1, 5, 15}
)

// totals are what the rates are of. Of what is sent, pings and the answers to CONNECT and SUBSCRIBE are not counted.
func (b *Broker) totals() (t [rates]float64) {
	for q := range b.metrics.publishes {
		for _, c := range b.metrics.publishes[q] {
			n := total(c)
			t[publishReceived] += n
			if q > 0 {
				t[messagesSent] += n
			}
		}
	}
	t[publishSent], t[publishDropped] = total(b.metrics.delivered), total(b.metrics.dropped)
	t[messagesSent] += t[publishSent]
	t[messagesReceived] = float64(b.traffic.packetsIn.Load())
	t[bytesReceived], t[bytesSent] = float64(b.traffic.bytesIn.Load()), float64(b.traffic.bytesOut.Load())
	t[sockets], t[connections] = float64(b.traffic.sockets.Load()), float64(b.traffic.connects.Load())
	return t
}

// total adds up the counters of a collector.
func total(c prometheus.Collector) (sum float64) {
	list := make(chan prometheus.Metric)
	go func() {
		c.Collect(list)
		close(list)
	}()
	for m := range list {
		var v dto.Metric
		if m.Write(&v) == nil {
			sum += v.GetCounter().GetValue()
		}
	}
	return sum
}

// sample moves the averages on, for as long as the broker runs.
func (b *Broker) sample() {
	if !b.track() {
		return
	}
	defer b.running.Done()
	l := &b.load
	l.mu.Lock()
	defer l.mu.Unlock()
	now, totals := time.Now(), b.totals()
	if minutes := now.Sub(l.at).Minutes(); !l.at.IsZero() && minutes > 0 {
		for i := range totals {
			rate := (totals[i] - l.totals[i]) / minutes
			for k, span := range loadMinutes {
				l.average[i][k] += (rate - l.average[i][k]) * (1 - math.Exp(-minutes/float64(span)))
			}
		}
	}
	l.at, l.totals = now, totals
	l.clients, l.heap = max(l.clients, int(b.connected.Load())), max(l.heap, heapBytes())
	time.AfterFunc(sysEvery, b.sample)
}

func heapBytes() uint64 {
	s := []runtimemetrics.Sample{{Name: "/memory/classes/heap/objects:bytes"}}
	runtimemetrics.Read(s)
	return s[0].Value.Uint64()
}

// stored are the figures of the sessions in the shards that this node leads.
func (b *Broker) stored() session.Counts {
	if b.cfg.Stored == nil {
		return session.Counts{}
	}
	return b.cfg.Stored()
}

// Deliveries returns the number of messages sent to subscribers since the start.
func (b *Broker) Deliveries() uint64 { return uint64(total(b.metrics.delivered)) }
