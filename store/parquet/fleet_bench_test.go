package parquet

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"

	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

// sparse is flush n of one of 24 shards with a million devices: one message each of 25,000 of its 41,667 devices, and
// an update for each of them.
func sparse(n uint64) *telemetry.Batch {
	const devices, reporting = 41_667, 25_000
	rng := rand.New(rand.NewPCG(n, 1))
	b := &telemetry.Batch{Shard: 1, From: n, To: n + 1, Messages: reporting, Sensors: []string{"battery", "humidity", "pressure", "temperature"}}
	for i := range uint64(reporting) {
		b.Devices = append(b.Devices, fmt.Sprintf("sensor-%08x", uint32((n*reporting+i)%devices)*0x9e3779b1))
	}
	slices.Sort(b.Devices)
	for d, id := range b.Devices {
		received := t0 + int64(n)*6e6 + rng.Int64N(6000)*1003
		at := received - rng.Int64N(500_000)
		for s := range uint32(len(b.Sensors)) {
			b.Rows = append(b.Rows, telemetry.Row{Time: at, Received: received, Value: float64(1000*s+rng.Uint32N(600)) / 10, Device: uint32(d), Sensor: s, Quality: 4})
		}
		b.Updates = append(b.Updates, telemetry.DeviceUpdate{Device: id, FirstSeen: t0 - rng.Int64N(1e7), LastSeen: received, Attributes: []telemetry.Attribute{
			{Key: "firmware_version", Value: "1.2.3"}, {Key: "signal_strength", Value: strconv.Itoa(-50 - rng.IntN(40))},
		}})
	}
	return b
}

// BenchmarkLargeFleet writes 16 flushes in which a series has one row, and merges them.
func BenchmarkLargeFleet(b *testing.B) {
	var batches []*telemetry.Batch
	for n := range uint64(16) {
		batches = append(batches, sparse(n))
	}
	var write, compact, messages, bytes int64
	for b.Loop() {
		s := newStore(b)
		s.compactPace = newPace(1 << 40)
		var list []store.Segment
		began := cpuTime(b)
		for _, batch := range batches {
			seg, err := s.Write(b.Context(), batch)
			if err != nil {
				b.Fatal(err)
			}
			list = append(list, seg)
		}
		written := cpuTime(b)
		seg, err := s.merge(b.Context(), list)
		if err != nil {
			b.Fatal(err)
		}
		write, compact = write+written-began, compact+cpuTime(b)-written
		messages, bytes = messages+int64(seg.Messages), bytes+seg.Bytes
	}
	b.ReportMetric(float64(write)/float64(messages), "write-cpu-ns/message")
	b.ReportMetric(float64(compact)/float64(messages), "compact-cpu-ns/message")
	b.ReportMetric(float64(bytes)/float64(messages), "B/message")
	b.ReportMetric(0, "ns/op")
}
