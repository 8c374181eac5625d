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

// heardOf has the devices of which a sensor other than the uptime was anomalous.
type heardOf map[uint32]bool

func (heardOf) Listens() bool { return true }

func (h heardOf) Anomalous(dev uint32, sensor string, _ int64) {
	if sensor != "uptime" {
		h[dev] = true
	}
}

// Every restart is an anomaly of the uptime. That must neither hide the sensors beside it nor draw them in.
func TestAListenerTellsSensorsApartAtARestart(t *testing.T) {
	const fleet, restart = 300, 302
	for _, c := range []struct {
		shift       float64
		least, most int
	}{{0, 0, fleet / 100}, {15, fleet, fleet}} {
		devices, rng, heard := device.NewRegistry(), rand.New(rand.NewPCG(1, 1)), heardOf{}
		s := New(0, anomaly.New(anomaly.DefaultParams()), devices, attributes.New(devices))
		s.Listener = heard
		at := device.At{Level: feature.Latest}
		s.Raise(at)
		for i := range fleet {
			dev := devices.Add(strconv.Itoa(i), 1)
			series := []uint32{devices.SeriesOf(dev, devices.Number("temperature")), devices.SeriesOf(dev, devices.Number("uptime"))}
			s.SetSensors(dev)
			for n := range restart + 40 {
				now := 1.7e15 + int64(n)*250_000
				s.Begin()
				for k, x := range []float64{math.Round(100*(21+0.2*rng.NormFloat64()+c.shift*float64(n/restart))) / 100, float64(n % restart)} {
					s.Add(series[k], now, x)
					latest := devices.Series.At(series[k])
					latest.Known, latest.Time, latest.Value = true, now, x
				}
				s.Finish(at, 0, dev, &block.Entry{Time: now, Received: now})
			}
		}
		if t.Logf("a shift of %v: %d of %d", c.shift, len(heard), fleet); len(heard) < c.least || len(heard) > c.most {
			t.Errorf("want %d to %d", c.least, c.most)
		}
	}
}

func TestADeviceThatBeginsWithABatchLearnsItsGap(t *testing.T) {
	devices := device.NewRegistry()
	s, at := New(0, anomaly.New(anomaly.DefaultParams()), devices, attributes.New(devices)), device.At{Level: feature.Latest}
	dev := devices.Add("d", 1e6)
	for range 2 * silentHeard {
		s.Heard(at, dev, 1e6, 1e6, false)
	}
	if s.Heard(at, dev, 1e6, 601e6, false); s.Gap(dev) != 600e6 {
		t.Errorf("after ten minutes its gap is %d us", s.Gap(dev))
	}
}
