package anomalies

import (
	"math"
	"math/rand/v2"
	"strconv"
	"testing"

	"github.com/sluice-iot/sluice/anomaly"
	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/attributes"
	"github.com/sluice-iot/sluice/telemetry/block"
)

const noisySensors = 4

// noisyFleet has devices whose sensors report noise around a level, once a minute.
type noisyFleet struct {
	*State
	at     device.At
	entry  block.Entry
	random *rand.Rand
	noise  [1024]float64
}

func newNoisyFleet(size int, level uint32) *noisyFleet {
	devices := device.NewRegistry()
	f := &noisyFleet{
		State:  New(0, anomaly.New(anomaly.DefaultParams()), devices, attributes.New(devices)),
		at:     device.At{Level: level},
		entry:  block.Entry{Time: 1.7e15},
		random: rand.New(rand.NewPCG(1, 1)),
	}
	f.Raise(f.at)
	for i := range f.noise {
		f.noise[i] = math.Round(20*f.random.NormFloat64()) / 100
	}
	for i := range size {
		dev := devices.Add(strconv.Itoa(i), 1)
		for k := range noisySensors {
			devices.SeriesOf(dev, devices.Number(strconv.Itoa(k)))
		}
		f.SetSensors(dev)
	}
	return f
}

func (f *noisyFleet) report(rounds int, level float64) {
	for range rounds {
		f.at.Index++
		f.entry.Time += 60e6
		f.entry.Received = f.entry.Time
		for dev := range f.devices.Devices.Len() {
			f.Begin()
			draws := f.random.Uint64()
			for k := range uint32(noisySensors) {
				x := level + f.noise[draws>>(16*k)%uint64(len(f.noise))]
				f.Add(dev*noisySensors+k, f.entry.Time, x)
				latest := f.devices.Series.At(dev*noisySensors + k)
				latest.Known = true
				latest.Time = f.entry.Time
				latest.Value = x
			}
			f.Finish(f.at, int(dev), dev, &f.entry)
		}
	}
}

func TestCandidatesStayWithinTheMemoryBudget(t *testing.T) {
	const size = 5
	f := newNoisyFleet(size, feature.Latest)
	f.report(2000, 20)
	budget := &f.devices.Budget
	budget.Limited = true
	for _, room := range []int{0, 3, size * noisySensors} {
		want := room * candidateBytes
		budget.Ceilings[device.FleetGrowth] = int64(want)
		f.report(40, 60)
		if f.Bytes()-f.DepartureBytes() != want || budget.Spent != int64(want) {
			t.Errorf("room for %d candidates: %d bytes used and %d charged, want %d", room, f.Bytes()-f.DepartureBytes(), budget.Spent, want)
		}
		if !f.detecting(size - 1) {
			t.Errorf("room for %d candidates: the last device has no alert", room)
		}
	}
	f.report(100, 20)
	if f.Bytes() != 0 {
		t.Errorf("%d bytes are used after the recovery", f.Bytes())
	}
}
