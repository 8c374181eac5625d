package local

import (
	"context"
	"fmt"
	"runtime"
	"testing"
	"time"

	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/sluice-iot/sluice/telemetry"
)

// slowIntake takes as long as the sync of an SD card, and keeps nothing.
type slowIntake struct{ intake }

func (*slowIntake) Publish(_ context.Context, _ *telemetry.Publish, done func(telemetry.Result)) {
	time.AfterFunc(10*time.Millisecond, func() { done(telemetry.Result{Applied: 1}) })
}

func BenchmarkOneClientOnASlowDisk(b *testing.B) {
	s := newSite(b)
	s.broker.intake = &slowIntake{}
	c := s.connect("p-1", "c")
	b.ReportAllocs()
	for i := 0; b.Loop(); i++ {
		if i >= receiveMaximum {
			c.expect(packets.Puback)
		}
		c.begin(1, uint16(i%receiveMaximum+1), ownTopic, reading)
	}
}

// The figure includes the test's side of each connection.
func BenchmarkConnectionMemory(b *testing.B) {
	const count = 200
	used := func() float64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return float64(m.HeapAlloc + m.StackInuse)
	}
	for b.Loop() {
		s, before := newSite(b), used()
		for i := range count {
			c := s.connect("admin", "")
			c.subscribe(fmt.Sprintf("$aws/things/p-%d/shadow/update/delta", i), 1)
			c.publish("a", reading)
		}
		b.ReportMetric((used()-before)/count, "B/connection")
		s.Close()
	}
}
