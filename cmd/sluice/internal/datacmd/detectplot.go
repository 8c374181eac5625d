package datacmd

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/sluice-iot/sluice/anomaly/plot"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
)

// plotName refuses a name before anything is computed for it.
func plotName(name string) error {
	switch strings.ToLower(filepath.Ext(name)) {
	case "", ".svg", ".png":
		if name != "" && filepath.Ext(name) == "" {
			return fmt.Errorf("invalid --plot %s: the file name must end in .svg or .png", name)
		}
		return nil
	}
	return fmt.Errorf("invalid --plot %s: only .svg and .png are supported", name)
}

// panels collect what a plot shows while the rows are scored: the first series that have values.
type panels struct {
	series map[int]*plot.Panel // by device and sensor
	last   int64
}

func newPanels() *panels { return &panels{series: map[int]*plot.Panel{}} }

// pointsMax of a series are kept, a hundred for each pixel; then half of them go, and the extremes stay.
const pointsMax = 1 << 17

func (p *panels) add(r *detectRow, sensors int) {
	p.last = r.at()
	for k, x := range r.values {
		if x != x {
			continue
		}
		at := r.device*sensors + k
		s := p.series[at]
		if s == nil {
			if s = p.open(at); s == nil {
				continue
			}
		}
		low, high := r.verdicts[k].Low, r.verdicts[k].High
		if r.verdicts[k].Warmup {
			low, high = math.NaN(), math.NaN()
		}
		if len(s.Times) == pointsMax {
			thin(s)
		}
		s.Times, s.Values = append(s.Times, r.at()), append(s.Values, x)
		s.Low, s.High = append(s.Low, low), append(s.High, high)
	}
}

// open makes room for a series, unless all those before it have a panel each already.
func (p *panels) open(at int) *plot.Panel {
	if len(p.series) == plot.PanelsMax {
		last := slices.Max(slices.Collect(maps.Keys(p.series)))
		if at > last {
			return nil
		}
		delete(p.series, last)
	}
	p.series[at] = &plot.Panel{}
	return p.series[at]
}

// thin keeps the lowest and the highest of every four points.
func thin(s *plot.Panel) {
	n := 0
	for i := 0; i+4 <= len(s.Times); i += 4 {
		low, high := i, i
		for k := i; k < i+4; k++ {
			if s.Values[k] < s.Values[low] {
				low = k
			}
			if s.Values[k] >= s.Values[high] {
				high = k
			}
		}
		if low == high {
			high = i + 3
		}
		for _, k := range []int{min(low, high), max(low, high)} {
			s.Times[n], s.Values[n], s.Low[n], s.High[n] = s.Times[k], s.Values[k], s.Low[k], s.High[k]
			n++
		}
	}
	s.Times, s.Values, s.Low, s.High = s.Times[:n], s.Values[:n], s.Low[:n], s.High[:n]
}

// plot draws the first device's sensors, or a panel per device and sensor while
// there is room.
func (f *detection) plot(name string) error {
	c := plot.Chart{Title: fmt.Sprintf("%s readings, %s anomalies", output.Count(f.readings), output.Count(len(f.found)))}
	for i := range f.found {
		a := &f.found[i]
		s := plot.Span{From: a.Opened, To: a.Closed}
		if a.Closed == 0 {
			s.To = f.plotted.last
		}
		c.Alerts = append(c.Alerts, s)
	}
	for _, at := range slices.Sorted(maps.Keys(f.plotted.series)) {
		p := f.plotted.series[at]
		if p.Name = f.sensors[at%len(f.sensors)]; len(f.devices) > 1 {
			p.Name = f.devices[at/len(f.sensors)] + " " + p.Name
		}
		c.Panels = append(c.Panels, *p)
	}
	if f.peers != nil {
		if panels := f.peers.chart(f.found, f.plotted.last); panels != nil {
			c.Panels, c.Alerts = panels, nil
		}
	}
	w, err := os.Create(name)
	if err != nil {
		return fmt.Errorf("plot: %w", err)
	}
	if strings.EqualFold(filepath.Ext(name), ".png") {
		err = c.PNG(w)
	} else {
		err = c.SVG(w)
	}
	return errors.Join(err, w.Close())
}
