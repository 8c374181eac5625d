package reference

import (
	"fmt"
	"iter"
	"math/rand/v2"
	"time"
)

// Routine is the everyday traffic of coolers, meters and pumps. Each message follows from the numbers of its device and its round,
// so a run of any length needs no record of what it has sent. Negative rounds are a year of monthly history.
type Routine struct {
	Devices    int
	Interval   time.Duration
	Spell      int       // rounds from one warm spell of a cooler to the next, at least 4
	HistoryEnd time.Time // follows the last message of round -1
	Start      time.Time // of round 0
}

// The size of a Routine, and the values that its declarations and rules need.
const (
	HistoryRounds  = 12
	RoutineSensors = 3
	WarmLimit      = -15
	MeterErrorCode = -1

	month = 30 * 24 * time.Hour
)

// Direct reports whether a device has its own connection.
func (*Routine) Direct(i int) bool { return i%20 == 0 }

// AtEdge reports whether a device publishes to the edge agent.
func (*Routine) AtEdge(i int) bool { return i%10 == 5 && i < 300 }

// ID returns the ID of a device, which ends with its number.
func (r *Routine) ID(i int) string {
	return fmt.Sprintf("%s-%06d", choose(r.AtEdge(i), "plant", "unit"), i)
}

// Site returns the site of a device.
func (*Routine) Site(i int) string { return sites[i%len(sites)] }

// Time returns the timestamp of a message. The devices are spread evenly over each round.
func (r *Routine) Time(i, round int) time.Time {
	origin, step := r.Start, r.Interval
	if round < 0 {
		origin, step = r.HistoryEnd, month
	}
	return origin.Add(step*time.Duration(round) + step/time.Duration(r.Devices)*time.Duration(i)).Truncate(time.Millisecond)
}

// Round is the inverse of Time. It reports false if the device has no message at that time.
func (r *Routine) Round(i int, at time.Time) (round int, ok bool) {
	if at.Before(r.HistoryEnd) {
		round = int(at.Sub(r.Time(i, -1)).Round(month)/month) - 1
	} else {
		round = int(at.Sub(r.Time(i, 0)).Round(r.Interval) / r.Interval)
	}
	return round, round >= -HistoryRounds && r.Time(i, round).Equal(at)
}

// Rounds yields the rounds of a device before a time, beginning with its history.
func (r *Routine) Rounds(i int, before time.Time) iter.Seq[int] {
	return func(yield func(int) bool) {
		for round := -HistoryRounds; r.Time(i, round).Before(before); round++ {
			if !yield(round) {
				return
			}
		}
	}
}

// Warm reports whether a device exceeds WarmLimit. Every fifth cooler does so for two rounds of each spell.
func (r *Routine) Warm(i, round int) bool {
	return i%15 == 0 && round > 0 && (round+i/15)%r.Spell < 2
}

// Readings returns the values of a message. One in a hundred has an error code instead of the temperature or the energy.
func (r *Routine) Readings(i, round int) [RoutineSensors]Reading {
	random := rand.NewPCG(uint64(i), uint64(round))
	noise := func() float64 { return float64(random.Uint64()%100) / 100 }
	faulty := noise() == 0
	battery := number("battery", float64(40+i%60))
	switch models[i%len(models)] {
	case "cooler":
		temperature := choose(r.Warm(i, round), -8.0, -20) + noise()
		if faulty && !r.Warm(i, round) && !r.Warm(i, round-1) {
			temperature = ColdErrorCode
		}
		return [...]Reading{number("temperature", temperature), number("humidity", 60+5*noise()), battery}
	case "meter":
		energy := choose(faulty, MeterErrorCode, float64(1000+i%5000+2*round)+noise())
		return [...]Reading{number("kwh", energy), number("power", 2+noise()), battery}
	}
	return [...]Reading{boolean("running", (i+round)/7%3 > 0), number("pressure", 4+noise()), battery}
}

// AppendJSON appends a message as one line.
func (r *Routine) AppendJSON(b []byte, i, round int) []byte {
	d := Device{ID: r.ID(i), Model: models[i%len(models)], Imported: round < 0}
	readings := r.Readings(i, round)
	return d.appendJSON(b, r.Time(i, round).UnixMicro(), r.Site(i), readings[:])
}

// Energy returns the consumption of each site that its meters have reported before a time.
func (r *Routine) Energy(before time.Time) map[string]float64 {
	totals := map[string]float64{}
	for i := range r.Devices {
		var previous float64
		for round := range r.Rounds(i, before) {
			if x := r.Readings(i, round)[0]; x.Sensor == "kwh" && x.Value != MeterErrorCode {
				totals[r.Site(i)] += choose(previous > 0, x.Value-previous, 0)
				previous = x.Value
			}
		}
	}
	return totals
}

// Spells returns the periods before a time in which a device is warm, in microseconds.
func (r *Routine) Spells(i int, before time.Time) (spells []Alert) {
	for round := range r.Rounds(i, before) {
		switch was, is := r.Warm(i, round-1), r.Warm(i, round); {
		case is && !was:
			spells = append(spells, Alert{Opened: r.Time(i, round).UnixMicro(), Value: r.Readings(i, round)[0].Value})
		case was && !is:
			spells[len(spells)-1].Closed = r.Time(i, round).UnixMicro()
		}
	}
	return spells
}
