package datacmd

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/sluice-iot/sluice/anomaly/peers"
	"github.com/sluice-iot/sluice/anomaly/plot"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
	"github.com/sluice-iot/sluice/internal/features/importer/datafile"
	"github.com/sluice-iot/sluice/telemetry"
)

type peerFlags struct {
	Peers           bool     `group:"Peers:" help:"Compare the devices with each other, and report what they all do as one event."`
	PeersBy         []string `group:"Peers:" placeholder:"COLUMN" help:"Compare only devices with equal values in these columns, such as site or model. Implies --peers."`
	PeersStep       string   `group:"Peers:" default:"1h" placeholder:"DURATION" help:"Devices are compared on their means over this time, for the last 24 steps."`
	PeersMinPercent float64  `group:"Peers:" default:"4" placeholder:"PERCENT" help:"Smallest difference from the peers that is reported."`
}

// comparison returns nil unless devices are to be compared.
func (f *peerFlags) comparison() (*fileComparison, error) {
	if !f.Peers && f.PeersBy == nil {
		return nil, nil
	}
	c := &fileComparison{replays: map[peerKey]*peers.Replay{}, labels: map[string]string{}}
	c.Comparison = peers.Comparison{Sensors: []string{"all"}, By: f.PeersBy, Step: f.PeersStep, MinPercent: &f.PeersMinPercent}
	return c, c.Validate()
}

// fileComparison compares all sensors of a file.
type fileComparison struct {
	peers.Comparison
	labels  map[string]string // by device: the group of its first complete row
	replays map[peerKey]*peers.Replay

	previous     []detectRow // by device, during the survey
	rises, falls []int       // by sensor
}

type peerKey struct{ label, sensor string }

// survey finds the groups and the counters.
func (c *fileComparison) survey(f *detection, r *detectRow, row *datafile.Row) {
	if _, known := c.labels[row.Device]; !known {
		if label, ok := c.Label(func(name string) string { return cellText(row, name) }); ok {
			c.labels[f.devices[r.device]] = label
		}
	}
	for len(c.previous) <= r.device {
		c.previous = append(c.previous, detectRow{})
	}
	for len(c.rises) < len(r.values) {
		c.rises, c.falls = append(c.rises, 0), append(c.falls, 0)
	}
	before := &c.previous[r.device]
	for k, x := range r.values {
		if k == len(before.values) {
			before.values = append(before.values, math.NaN())
		}
		change := x - before.values[k]
		if r.time < before.time {
			change = -change
		}
		if change > 0 {
			c.rises[k]++
		} else if change < 0 {
			c.falls[k]++
		}
		if !math.IsNaN(x) {
			before.values[k] = x
		}
	}
	before.time = r.time
}

func cellText(row *datafile.Row, column string) (text string) {
	for _, v := range slices.Concat(row.Attributes, row.Marked, row.Values) {
		if strings.EqualFold(strings.TrimPrefix(v.Sensor, "metadata."), column) && json.Unmarshal(v.Text, &text) != nil {
			text = string(v.Text) // a number
		}
	}
	return text
}

func (c *fileComparison) check(f *detection) error {
	switch missing := len(f.devices) - len(c.labels); {
	case len(f.devices) < peers.DevicesMin:
		return fmt.Errorf("--peers needs at least %d devices, but the file has %d: name their column with --device", peers.DevicesMin, len(f.devices))
	case len(c.labels) == 0:
		return errors.New("--peers-by: no row has a value for " + strings.Join(c.By, " and "))
	case missing > 0:
		fmt.Fprintf(output.Stderr, "%s devices are not compared, because they have no %s\n", output.Count(missing), strings.Join(c.By, " or "))
	}
	return nil
}

func (c *fileComparison) observe(f *detection, r *detectRow) {
	const risesPerReset = 20
	device := f.devices[r.device]
	label, grouped := c.labels[device]
	for k, x := range r.values {
		if !grouped || math.IsNaN(x) {
			continue
		}
		key := peerKey{label, f.sensors[k]}
		if c.replays[key] == nil {
			s := c.Subject("file")
			s.Label, s.Sensor, s.MinChange, s.Counter = label, key.sensor, f.minChanges[k], c.rises[k] > risesPerReset*c.falls[k]
			c.replays[key] = peers.NewReplay(s)
		}
		c.replays[key].Observe(device, r.at(), x)
	}
}

// conclude takes the anomalies of the detectors in time order. It replaces the shared ones by events, and adds the differences.
func (c *fileComparison) conclude(found []telemetry.Anomaly) (out []telemetry.Anomaly) {
	compared := map[string]int{}
	for key, r := range c.replays {
		r.Flush()
		compared[key.label] = max(compared[key.label], r.Compared)
		for _, a := range r.Alerts {
			out = append(out, *a)
		}
	}
	maps.DeleteFunc(compared, func(_ string, n int) bool { return n > 0 })
	if labels := slices.Sorted(maps.Keys(compared)); len(labels) > 0 {
		fmt.Fprintf(output.Stderr, "not compared, for lack of %d devices with readings in a third of %d consecutive steps (see --peers-step): %.300s\n",
			peers.DevicesMin, peers.Window, output.Printable(cmp.Or(strings.Join(labels, "; "), "all devices")))
	}
	events := map[string][]*telemetry.Anomaly{}
	for _, a := range found {
		label := c.labels[a.Device]
		if r := c.replays[peerKey{label, a.Sensor}]; r != nil {
			if e := r.Explain(&a, events[label]); e != nil && !slices.Contains(events[label], e) {
				events[label] = append(events[label], e)
			}
		}
		if a.Wave == "" {
			out = append(out, a)
		}
	}
	for _, e := range slices.Concat(slices.Collect(maps.Values(events))...) {
		out = append(out, *e)
	}
	return out
}

// chart shows the devices that differ within the band of their peers, and the median of the group for a shared event.
func (c *fileComparison) chart(found []telemetry.Anomaly, last int64) (panels []plot.Panel) {
	for _, a := range found {
		r := c.replays[peerKey{c.labels[a.Device], a.Sensor}]
		if a.Source() == "" || len(panels) == plot.PanelsMax {
			continue
		}
		p := plot.Panel{Name: a.Device + " " + a.Sensor + ": " + a.Cause, WholeBand: true, Alerts: []plot.Span{{From: a.Opened, To: cmp.Or(a.Closed, last)}}}
		for _, step := range slices.Sorted(maps.Keys(r.Bands)) {
			x, known := r.Plots[a.Device][step]
			if a.Cause == peers.CauseShared {
				x, p.Name = r.Bands[step].Mean, "median of "+a.Sensor+" "+r.Label
			} else if !known {
				x = math.NaN()
			}
			low, high := r.Bands[step].Range()
			p.Times, p.Values = append(p.Times, step*r.Step+r.Step/2), append(p.Values, x)
			p.Low, p.High = append(p.Low, low), append(p.High, high)
		}
		panels = append(panels, p)
	}
	return panels
}
