package main

import (
	"fmt"
	"iter"
	"math"
	"math/rand/v2"
	"strconv"
	"time"

	"github.com/sluice-iot/sluice/internal/dev/simulate"
)

const day = 24 * time.Hour

var (
	firstDay = time.Date(2025, 1, 1, 0, 0, 0, 0, time.UTC)
	sites    = []string{"Berlin", "Lisbon", "Oslo", "Turin"}
)

// dataSet is a fleet in which every device reports four sensors once per interval, starting on firstDay.
type dataSet struct {
	shape            string
	devices, reports int
	interval         time.Duration
	sensors          [4]string
	decimals         [4]int
	messages         iter.Seq[message] // in order of time
}

type message struct {
	device, site string
	at           time.Time
	values       [4]float64
}

func (d *dataSet) name() string   { return fmt.Sprintf("%s-%dx%d", d.shape, d.devices, d.reports) }
func (d *dataSet) readings() int  { return d.devices * d.reports * len(d.sensors) }
func (d *dataSet) end() time.Time { return firstDay.Add(time.Duration(d.reports) * d.interval) }

// yearData has few devices with a long history.
func yearData() *dataSet {
	const devices, days, reports = 150, 365, 365 * 96
	d := &dataSet{
		shape: "year", devices: devices, reports: reports, interval: 15 * time.Minute,
		sensors: [...]string{"temperature", "humidity", "co2", "energy"}, decimals: [...]int{2, 1, 0, 3},
	}
	d.messages = func(yield func(message) bool) {
		random := rand.New(rand.NewPCG(1, 2))
		var energy [devices]float64
		for n := range reports {
			daily := math.Sin(2 * math.Pi * float64(n*days) / reports)
			yearly := math.Sin(2 * math.Pi * float64(n) / reports)
			for i := range devices {
				m := message{device: fmt.Sprintf("room-%03d", i), site: sites[i%len(sites)], at: firstDay.Add(time.Duration(n) * d.interval)}
				m.values[0] = 18 + float64(i%7) + 2*daily + 3*yearly + 0.2*random.NormFloat64()
				m.values[1] = 45 + 5*daily - 8*yearly + random.NormFloat64()
				m.values[2] = 600 + 150*daily + 10*random.NormFloat64()
				energy[i] += 0.1 + 0.05*random.Float64()
				m.values[3] = energy[i]
				if !yield(m) {
					return
				}
			}
		}
	}
	return d
}

// fleetData has many simulated devices. They report throughout the minute, with jitter, and not in the order of their IDs.
func fleetData(devices, reports int) *dataSet {
	const jitter = 200 * time.Millisecond
	d := &dataSet{
		shape: "fleet", devices: devices, reports: reports, interval: time.Minute,
		sensors: [...]string{"temperature", "humidity", "pressure", "battery"}, decimals: [...]int{2, 1, 1, 1},
	}
	d.messages = func(yield func(message) bool) {
		fleet := simulate.NewFleet(simulate.Config{Devices: devices, Interval: d.interval, FaultEvery: 7 * day})
		random := rand.New(rand.NewPCG(1, 2))
		order := random.Perm(devices)
		spacing := (d.interval - jitter) / time.Duration(devices)
		for n := range reports {
			for turn, i := range order {
				offset := time.Duration(n)*d.interval + time.Duration(turn)*spacing + time.Duration(random.Int64N(int64(jitter)))
				m := message{device: fleet.ID(i), site: sites[i%len(sites)], at: firstDay.Add(offset)}
				m.values[0], m.values[1], m.values[2], m.values[3] = fleet.Measure(i, m.at)
				if !yield(m) {
					return
				}
			}
		}
	}
	return d
}

func (d *dataSet) appendValue(b []byte, m *message, sensor int) []byte {
	scale := math.Pow10(d.decimals[sensor])
	return strconv.AppendFloat(b, math.Round(m.values[sensor]*scale)/scale, 'f', -1, 64)
}

func (d *dataSet) appendCSV(b []byte, m *message) []byte {
	b = fmt.Appendf(b, "%d,%s,%s", m.at.UnixMilli(), m.device, m.site)
	for i := range d.sensors {
		b = d.appendValue(append(b, ','), m, i)
	}
	return append(b, '\n')
}

func (d *dataSet) appendJSON(b []byte, m *message) []byte {
	b = fmt.Appendf(b, `{"device_id":"%s","timestamp":%d,"metadata":{"site":"%s"},"sensors":{`, m.device, m.at.UnixMilli(), m.site)
	for i, name := range d.sensors {
		b = append(b, `"`+name+`":`...)
		b = append(d.appendValue(b, m, i), ',')
	}
	return append(b[:len(b)-1], "}}\n"...)
}
