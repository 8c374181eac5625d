package reference

import (
	"cmp"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/sluice-iot/sluice/internal/dev/simulate"
)

// Times and durations are in seconds.
const (
	Minute = 60
	Hour   = 60 * Minute
	Day    = 24 * Hour
	Start  = 1_769_040_000 // 2026-01-22T00:00:00Z
	End    = Start + 2*Day

	interval = 3 * Hour
	reports  = (End - Start) / interval
)

var (
	sites  = [...]string{"berlin", "paris", "lisbon", "oslo", "turin", "graz", "porto", "riga"}
	models = [...]string{"cooler", "meter", "pump"}
)

// DevicesMin is the size at which every model has every quirk.
const DevicesMin = len(models) * len(quirks)

// Fleet is a list of devices, sorted by ID.
type Fleet []*Device

// Device is a device with everything that it sends.
type Device struct {
	ID, Model  string
	Site       string    // the current one
	Retired    bool      // an operator retires it after its last message
	UnsetClock bool      // in the present, it sends its uptime as the timestamp
	Imported   bool      // its history is marked as a backfill
	History    []Message // in order of arrival
	Live       []Reading // repeated in the present; nil for a silent device
}

// Message is one report of a device.
type Message struct {
	Time     int64 // by the device's clock
	Arrival  int64 // orders the messages of the fleet
	Site     string
	Tags     string // as in line protocol, in which a tagged message is sent
	Readings []Reading
}

// Reading is one value of a message.
type Reading struct {
	Sensor       string
	Value        float64
	Boolean, Bad bool
}

// New generates the given number of simulated devices, and adds the named ones.
func New(devices int, seed uint64) Fleet {
	climate := simulate.NewFleet(simulate.Config{Devices: devices, Seed: seed, FaultEvery: -1})
	edgeSite := &Device{ID: "plant"} // an edge site is also a device
	f := append(cookbookDevices(), flapper(), inventor(), gateway(), edgeSite)
	for i := range devices {
		random := rand.New(rand.NewPCG(^seed, uint64(i)))
		d := tidyDevice(climate, i, random)
		for _, apply := range quirks[i/len(models)%len(quirks)] {
			apply(d, 3+random.IntN(reports/2))
		}
		slices.SortStableFunc(d.History, func(a, b Message) int { return cmp.Compare(a.Arrival, b.Arrival) })
		f = append(f, d)
	}
	slices.SortFunc(f, func(a, b *Device) int { return cmp.Compare(a.ID, b.ID) })
	return f
}

func tidyDevice(climate *simulate.Fleet, i int, random *rand.Rand) *Device {
	const cooling = 40 // degrees below the simulated room
	d := &Device{ID: climate.ID(i), Model: models[i%len(models)], Site: sites[random.IntN(len(sites))]}
	energy := 1000 + 9000*random.Float64()
	for at := Start + random.Int64N(interval); at < End; at += interval {
		temperature, humidity, _, battery := climate.Measure(i, time.Unix(at, 0))
		switch d.Model {
		case "cooler":
			d.report(at, number("temperature", temperature-cooling), number("humidity", humidity))
		case "meter":
			power := 0.5 + 4*random.Float64()
			d.report(at, number("power", power), number("kwh", energy))
			energy += power * interval / Hour
		case "pump":
			d.report(at, boolean("running", random.IntN(3) > 0))
		}
		d.Live = append(slices.Clone(d.History[len(d.History)-1].Readings), number("battery", battery))
	}
	return d
}

func (d *Device) report(at int64, readings ...Reading) {
	d.History = append(d.History, Message{Time: at, Arrival: at, Site: d.Site, Readings: readings})
}

func number(sensor string, value float64) Reading {
	return Reading{Sensor: sensor, Value: math.Round(value*100) / 100}
}

func boolean(sensor string, on bool) Reading {
	r := Reading{Sensor: sensor, Boolean: true}
	if on {
		r.Value = 1
	}
	return r
}

// Where returns the devices that satisfy a condition.
func (f Fleet) Where(keep func(*Device) bool) Fleet {
	return slices.DeleteFunc(slices.Clone(f), func(d *Device) bool { return !keep(d) })
}

// Only returns the devices with the given IDs.
func (f Fleet) Only(ids ...string) Fleet {
	return f.Where(func(d *Device) bool { return slices.Contains(ids, d.ID) })
}

// IDs returns the IDs of the devices.
func (f Fleet) IDs() (ids []string) {
	for _, d := range f {
		ids = append(ids, d.ID)
	}
	return ids
}

// Current returns the value that a sensor reports in the present.
func (d *Device) Current(sensor string) (value float64, ok bool) {
	for _, r := range d.Live {
		if r.Sensor == sensor {
			return r.Value, true
		}
	}
	return 0, false
}
