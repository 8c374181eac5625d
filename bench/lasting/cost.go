package lasting

import (
	"fmt"
	"math"
	"math/rand/v2"
	"runtime"
	"syscall"
	"time"

	"github.com/sluice-iot/sluice/device/readings"
	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/shard/machine"
	"github.com/sluice-iot/sluice/telemetry"
	"github.com/sluice-iot/sluice/telemetry/block"
)

// Cost is what a replica spends, below feature.Prediction and from it on.
type Cost struct {
	Sensors     int        `json:"sensors"`
	Nanoseconds [2]float64 `json:"apply_ns_per_message"`
	Bytes       [2]float64 `json:"bytes_per_device"`
}

const (
	costDevices  = 512
	costMessages = 800 // of each device, ten seconds apart: two windows end
)

// MeasureCost lets two shards, one of each level, apply the same messages in turn.
func MeasureCost(sensors int) (Cost, error) {
	cost := Cost{Sensors: sensors}
	// A shard takes some memory whatever its size, so a device is the difference between two sizes.
	for _, size := range []struct {
		devices int
		sign    float64
	}{{costDevices / 2, -1}, {costDevices, 1}} {
		shards, cpu, err := load(size.devices, sensors)
		if err != nil {
			return cost, err
		}
		for i := range shards {
			with := liveHeap()
			shards[i] = nil
			cost.Bytes[i] += size.sign * (with - liveHeap()) / (costDevices / 2)
			cost.Nanoseconds[i] = float64(cpu[i]) / float64(size.devices*costMessages)
		}
		runtime.KeepAlive(shards)
	}
	return cost, nil
}

func load(devices, sensors int) (shards []*machine.Machine, cpu [2]time.Duration, err error) {
	answers := make([]any, 1)
	apply := func(m *machine.Machine, index int, data []byte) any {
		m.Apply([]machine.Entry{{Index: uint64(index), Term: 1, Data: data}}, answers)
		return answers[0]
	}
	for _, level := range []uint32{feature.Prediction - 1, feature.Prediction} {
		m := machine.New(machine.Config{Detector: defaults})
		apply(m, 1, machine.FeatureEntry(level))
		shards = append(shards, m)
	}
	random, builder := rand.New(rand.NewPCG(1, 2)), block.NewBuilder()
	for round := range costMessages {
		builder.Reset()
		for device := range devices {
			builder.Add(message(random, device, round, sensors))
		}
		data, err := builder.Append(nil, block.Header{Origin: "n0.00000001", Epoch: 1, Seq: uint64(round + 1)})
		if err != nil {
			return nil, cpu, fmt.Errorf("encode block: %w", err)
		}
		for turn := range shards {
			i, index, began := (turn+round)%len(shards), 2*round+2, ownCPU()
			answer := apply(shards[i], index, data)
			cpu[i] += ownCPU() - began
			if res, ok := answer.(readings.Result); !ok || res.Status != readings.StatusApplied {
				return nil, cpu, fmt.Errorf("apply block %d: %+v", round, answer)
			}
			apply(shards[i], index+1, machine.FlushedEntry(telemetry.LaneLive, uint64(index), telemetry.Gap{}))
		}
	}
	return shards, cpu, nil
}

func message(random *rand.Rand, device, round, sensors int) *telemetry.Message {
	t := (1_767_225_600+10*int64(round))*second + random.Int64N(20)*1000
	m := &telemetry.Message{Device: fmt.Sprintf("sensor-%07d", device), Time: t, Received: t + 5000 + random.Int64N(20_000)}
	for k := range sensors {
		x := 200 + 40*math.Sin(2*math.Pi*float64(t)/day+float64(k)) + 3*random.NormFloat64()
		m.Readings = append(m.Readings, telemetry.Reading{Sensor: fmt.Sprint("s", k), Value: telemetry.Value{Kind: telemetry.KindDecimal, Mantissa: int64(x), Scale: 1}})
	}
	return m
}

func liveHeap() float64 {
	runtime.GC()
	runtime.GC() // pools are emptied by the second
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return float64(m.HeapAlloc)
}

func ownCPU() time.Duration {
	var u syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &u) // fails only for a wrong argument
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
