package machine

import (
	"fmt"
	"testing"

	"github.com/sluice-iot/sluice/shard/device/readings"
	"github.com/sluice-iot/sluice/telemetry"
	"github.com/sluice-iot/sluice/telemetry/block"
)

// BenchmarkApply is the cost of one message on every replica: decode, dedup,
// last values, four detectors, bookkeeping of the flush.
func BenchmarkApply(b *testing.B) {
	for _, size := range []int{16, 256} {
		b.Run(fmt.Sprintf("block=%d", size), func(b *testing.B) {
			const devices, blocks = 1000, 400
			var data [][]byte
			n := 0
			for seq := range blocks {
				var ms []telemetry.Message
				for range size {
					ms = append(ms, section3(n%devices, n/devices))
					n++
				}
				data = append(data, encode(b, block.Header{Origin: "n0.00000001", Epoch: 1, Seq: uint64(seq + 1), Shard: 3}, ms...))
			}
			r := newRig(b)
			b.ReportAllocs()
			b.ResetTimer()
			index, applied := uint64(0), 0
			for applied < b.N {
				if int(index) == len(data) { // the same again would be repeats
					b.StopTimer()
					r, index = newRig(b), 0
					b.StartTimer()
				}
				index++
				if res := r.apply(index, 1, data[index-1]).(readings.Result); res.Outcomes != nil || res.Status != readings.StatusApplied {
					b.Fatalf("block %d: %+v", index, res)
				}
				applied += size
				if index%64 == 0 {
					_, _ = r.pending.flushed(telemetry.LaneLive, index, telemetry.Gap{})
				}
			}
			b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(applied), "ns/message")
		})
	}
}

// BenchmarkApplyFleet is BenchmarkApply with more and more devices, whose messages come
// in turn: nothing of a device is in a cache when its next one is applied.
func BenchmarkApplyFleet(b *testing.B) {
	for _, devices := range []int{1_000, 10_000, 100_000} {
		b.Run(fmt.Sprintf("devices=%d", devices), func(b *testing.B) {
			const size, blocks = 256, 100
			c := newCrowd(b, devices)
			entries, at, applied := make([]Entry, 0, blocks), 0, 0
			for b.Loop() {
				if at == len(entries) {
					b.StopTimer()
					entries, at = entries[:0], 0
					for k := range blocks {
						entries = append(entries, c.entry(b, k*size*7, size, 7919))
					}
					b.StartTimer()
				}
				c.add(entries[at])
				at++
				applied += size
				_, _ = c.pending.flushed(telemetry.LaneLive, entries[at-1].Index, telemetry.Gap{})
			}
			b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(applied), "ns/message")
		})
	}
}

// crowd is a state machine with many devices of four sensors each, and a log
// behind it that goes on.
type crowd struct {
	*Machine
	devices    int
	seq, index uint64
}

func newCrowd(tb tester, devices int) *crowd {
	c := &crowd{Machine: machineOn(nowhere{}), devices: devices}
	for at := 0; at < devices; at += 512 {
		c.add(c.entry(tb, at, 512, 1))
		_, _ = c.pending.flushed(telemetry.LaneLive, c.index, telemetry.Gap{})
	}
	return c
}

// entry is the next block: messages of devices from, from+step, ...
func (c *crowd) entry(tb tester, from, n, step int) Entry {
	c.seq++
	c.index++
	ms := make([]telemetry.Message, n)
	for i := range ms {
		ms[i] = section3((from+i*step)%c.devices, int(c.seq))
	}
	return Entry{Index: c.index, Term: 1, Data: encode(tb, block.Header{Origin: "n0.00000001", Epoch: 1, Seq: c.seq, Shard: 3}, ms...)}
}

func (c *crowd) add(e Entry) { c.Apply([]Entry{e}, make([]any, 1)) }
