package machine

import (
	"fmt"
	"runtime"
	"slices"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/sluice-iot/sluice/internal/features/alerts/rules"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/telemetry"
	"github.com/sluice-iot/sluice/telemetry/block"
)

// BenchmarkRules applies the same blocks to a shard without rules and to one with 100, and compares the CPU time of the two.
// Every message has four sensors with 25 rules each. Half of the rules select other devices, and their conditions are true.
func BenchmarkRules(b *testing.B) {
	b.Run("steady", func(b *testing.B) { benchmarkRules(b, 0, false) })
	b.Run("crossing", func(b *testing.B) { benchmarkRules(b, 2, false) })
	b.Run("mixed", func(b *testing.B) { benchmarkRules(b, 0, true) })
}

// mixedRule replaces 40 of the rules with other forms, which apply to all devices.
func mixedRule(i int, spec rules.Spec) rules.Spec {
	sensor, other := "sensors."+sensorNames[i%4], "sensors."+sensorNames[(i+1)%4]
	out := rules.Spec{Version: rules.CurrentVersion}
	switch {
	case i < 12:
		out.Condition = fmt.Sprintf("%s > coalesce(attributes.limit%d, 2000) + %d", sensor, i%4, i)
	case i < 16:
		out.Condition = fmt.Sprintf("%s > coalesce(shadow.desired.limit, 2000)", sensor)
	case i < 22:
		out.Condition, out.Schedule = sensor+" > 2000", "Mon-Fri 22:00-06:00"
	case i < 30:
		out.Condition = fmt.Sprintf("abs(%s - %s) > %d", sensor, other, 2000+i)
	case i < 34:
		out.Condition = fmt.Sprintf("bit(status, %d)", i)
	case i < 38:
		out.Condition = fmt.Sprintf("change(%s, 10m) > 100", sensor)
	case i < 40:
		out.Condition = []string{"battery < 20", "last_seen < -1h"}[i%2]
	default:
		return spec
	}
	return out
}

// benchmarkRules puts the thresholds of some rules at the median of their sensor, which 76% of the readings then cross.
func benchmarkRules(b *testing.B, crossed int, mixed bool) {
	const devices, size = 2000, 250
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	texts := map[string]string{}
	for i := range 100 {
		sensor, median := sensorNames[i%4], []float64{21.765, 50.55, 1015.65, 95.95}[i%4]
		spec := rules.Spec{Condition: fmt.Sprintf("%s > %g", sensor, median+3+float64(i)), Clear: fmt.Sprintf("%s < %g", sensor, median+3), For: 10 * time.Minute}
		if i < crossed {
			spec.Condition = fmt.Sprintf("%s > %g", sensor, median)
		} else if i/4%2 == 1 {
			spec = rules.Spec{Condition: fmt.Sprintf("%s > %g", sensor, median-float64(i)), Devices: fmt.Sprintf(`group = "g%d"`, i)}
		}
		if mixed {
			spec = mixedRule(i, spec)
		}
		texts[fmt.Sprint("r", i)] = compileRule(b, "r", spec).Text
	}
	rigs := [2]*rig{newRig(b), newRig(b)}
	rigs[0].request(rules.Request(nil))
	rigs[1].request(rules.Request(texts))
	var cpu [2]time.Duration
	n := 0
	apply := func() {
		var ms []telemetry.Message
		for range size {
			ms = append(ms, section3(n%devices, n/devices))
			if m := &ms[len(ms)-1]; mixed { // a status word that changes in every 20th message
				m.Readings = append(m.Readings, telemetry.Reading{Sensor: "status", Value: telemetry.FloatValue(float64(n / devices / 20 % 2))})
			}
			n++
		}
		seq := uint64(n / size)
		data := encode(b, block.Header{Origin: "n0.00000001", Epoch: 1, Seq: seq, Shard: 3}, ms...)
		for k := range uint64(2) {
			i, began := (seq+k)%2, threadTime(b) // in turns, because the second finds the block in the cache
			rigs[i].apply(seq+1, 1, data)
			cpu[i] += threadTime(b) - began
			_, _ = rigs[i].pending.flushed(telemetry.LaneLive, seq+1, telemetry.Gap{})
		}
	}
	for n < 10*devices {
		apply()
	}
	cpu = [2]time.Duration{}
	for b.Loop() {
		apply()
	}
	b.ReportMetric(float64(cpu[0])/float64(b.N*size), "ns/message")
	b.ReportMetric(float64(cpu[1])/float64(b.N*size), "ns/message-with-rules")
	b.ReportMetric(100*float64(cpu[1]-cpu[0])/float64(cpu[0]), "%overhead")
}

func threadTime(b *testing.B) time.Duration {
	var now unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &now); err != nil {
		b.Fatal(err)
	}
	return time.Duration(now.Nano())
}

// BenchmarkRuleEdit changes one rule of a shard with 100,000 devices. It reports the CPU time of all entries that this causes,
// of the longest one, and of the next message of every device.
func BenchmarkRuleEdit(b *testing.B) {
	r := newRig(b)
	fleet := siteFleet(100_000)
	report := func() {
		for batch := range slices.Chunk(fleet, 500) {
			for i := range batch {
				batch[i].Time += second
				batch[i].Received += second
			}
			r.block(batch...)
		}
	}
	report()
	for _, count := range []int{1, 300} {
		b.Run(fmt.Sprint(count, "-rules"), func(b *testing.B) {
			runtime.LockOSThread()
			defer runtime.UnlockOSThread()
			setSiteRules(b, r, count, 1000)
			report()
			var edits, longest, messages time.Duration
			for threshold := 1001; b.Loop(); threshold++ {
				for _, took := range setSiteRules(b, r, 1, threshold) {
					edits += took
					longest = max(longest, took)
				}
				began := threadTime(b)
				report()
				messages += threadTime(b) - began
			}
			b.ReportMetric(edits.Seconds()*1000/float64(b.N), "ms/edit")
			b.ReportMetric(longest.Seconds()*1000, "ms/longest-entry")
			b.ReportMetric(messages.Seconds()*1000/float64(b.N), "ms/next-messages")
		})
	}
}

// setSiteRules returns the CPU time of each entry until all devices are evaluated.
func setSiteRules(b *testing.B, r *rig, count, threshold int) (entries []time.Duration) {
	texts := map[string]string{}
	for i := range count {
		spec := rules.Spec{Version: rules.CurrentVersion, Condition: fmt.Sprint("v > ", threshold), Devices: fmt.Sprintf(`attributes.site = "s%d"`, i)}
		texts[fmt.Sprint("r", i)] = compileRule(b, "r", spec).Text
	}
	for entry := device.Stamp(rules.Request(texts), r.now); entries == nil || r.ruleState().Due(r.now, 0); entry = TimeEntry(r.now, 0) {
		began := threadTime(b)
		r.entry(entry)
		entries = append(entries, threadTime(b)-began)
	}
	return entries
}
