package peers

import (
	"math"
	"slices"

	"github.com/sluice-iot/sluice/telemetry"
)

// Replay compares the readings of a Subject, which arrive in time order. It keeps one window for each device, and one Band per step.
type Replay struct {
	History
	Alerts   []*telemetry.Anomaly
	Compared int // the most devices at one time
	// Plots has the means of the first devices that had an alert, by step, from one window before it.
	Plots map[string]map[int64]float64

	group   *Group
	step    int64
	devices map[string]*replayed
}

const plotsMax = 12

type replayed struct {
	values *Values
	open   *telemetry.Anomaly
	cell   Cell // of the current step; Mean is the sum
	count  float64

	time     int64 // of a counter's previous reading
	previous float64
}

// NewReplay returns a Replay without readings.
func NewReplay(s Subject) *Replay {
	return &Replay{History: History{Subject: s}, devices: map[string]*replayed{}, Plots: map[string]map[int64]float64{}}
}

// Observe takes a reading.
func (r *Replay) Observe(device string, t int64, x float64) {
	if step := r.StepOf(t); r.group == nil {
		r.group, r.step = &Group{Subject: r.Subject}, step
	} else if step > r.step {
		r.Flush()
		for _, v := range r.group.Members {
			v.Clear(r.step, step)
		}
		r.step = step
	}
	d := r.devices[device]
	if d == nil {
		d = &replayed{values: NewValues(device), time: t}
		r.group.Members = append(r.group.Members, d.values)
		r.devices[device] = d
		r.Devices++
	}
	weight := 1.0
	if r.Counter {
		increase := x - d.previous
		weight = float64(t-d.time) / float64(r.Step)
		if d.time, d.previous = t, x; weight <= 0 || increase < 0 {
			return
		}
		x = r.PerHour(increase / weight)
	}
	if d.count == 0 {
		d.cell = Cell{Min: x, Max: x}
	}
	d.cell = Cell{d.cell.Mean + weight*x, min(d.cell.Min, x), max(d.cell.Max, x)}
	d.count += weight
}

// Flush ends the current step. Call it after the last reading.
func (r *Replay) Flush() {
	step := r.step
	cells := make([]Cell, 0, len(r.devices))
	for _, d := range r.devices {
		if d.count > 0 {
			d.cell.Mean /= d.count
			d.values.Set(step, d.cell.Mean)
			cells, d.count = append(cells, d.cell), 0
		}
	}
	if len(cells) < DevicesMin-1 { // such as the steps of one wrong clock
		return
	}
	r.Add(step, cells)
	r.group.Members = slices.DeleteFunc(r.group.Members, func(v *Values) bool {
		gone := v.Empty() && r.devices[v.Device].open == nil && r.devices[v.Device].time < (step-Window)*r.Step
		if gone {
			delete(r.devices, v.Device)
			r.Devices--
		}
		return gone
	})
	r.Compared = max(r.Compared, r.group.Judge(step, func(device string) *telemetry.Anomaly { return r.devices[device].open }, r.report))
	for device, plot := range r.Plots {
		for k := step - Window + 1; k <= step && r.devices[device] != nil; k++ {
			if x, _ := r.devices[device].values.at(k); !math.IsNaN(x) {
				plot[k] = x
			}
		}
	}
}

func (r *Replay) report(a telemetry.Anomaly) {
	d := r.devices[a.Device]
	if d.open == nil {
		d.open = new(telemetry.Anomaly)
		r.Alerts = append(r.Alerts, d.open)
	}
	if *d.open = a; a.Closed != 0 {
		d.open = nil
	}
	if r.Plots[a.Device] == nil && len(r.Plots) < plotsMax {
		r.Plots[a.Device] = map[int64]float64{}
	}
}
