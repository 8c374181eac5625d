package console

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/features/dashboard"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	stateRowsMax    = 20
	rowIntervalsMax = 2000 // two for each unit of timelineWidth
)

// stateChart is a timeline panel: a row for each series, and a colour for each state.
type stateChart struct {
	From, To v1.Time
	Rows     []*stateRow
	Legend   []laneName
}

type stateRow struct {
	Label string
	Last  string  // state
	Lanes []*lane // drawn over each other, the briefest on top
	spans []span
}

// Class returns the CSS class with the colour of a state.
func (c stateChart) Class(label, group string) string {
	return cmp.Or(group, fmt.Sprint("state-", slices.Index(c.Legend, laneName{Label: label})))
}

func (c *panelContent) readStates(v *visit) error {
	series, err := c.latest(v)
	if err != nil {
		return err
	}
	from, to, _ := dashboard.Range(&c.Panel, time.Now()) // the panel is valid
	c.States = stateChart{From: v1.Time(from.UnixMicro()), To: v1.Time(to.UnixMicro())}
	end := min(c.States.To, v1.Time(time.Now().UnixMicro()))
	q := client.StatesQuery{From: from, To: to, Include: telemetry.QualityBad, Page: rowIntervalsMax + 1}
	for i := range series {
		row := &stateRow{Label: c.labelOf(&series[i])}
		q.Device, q.Sensor = series[i].DeviceID, series[i].Sensor
		for in, err := range v.api.States(v.ctx(), q) {
			if err != nil {
				return err
			}
			if len(row.spans) == rowIntervalsMax {
				c.note("the row of %s ends after %s changes: choose a shorter period", row.Label, count(rowIntervalsMax))
				row.Last = absent
				break
			}
			row.spans = append(row.spans, span{in, max(0, cmp.Or(in.To, &end).Time().Sub(in.From.Time()))})
		}
		c.States.Rows = append(c.States.Rows, row)
	}
	c.States.draw()
	return nil
}

// evaluateStates treats each value of an expression as a state that lasts for one step.
func (c *panelContent) evaluateStates(v *visit) error {
	var result lines
	if err := result.evaluate(v, &c.panel); err != nil {
		return err
	}
	c.Notes = result.Notes
	c.States = stateChart{From: v1.Time(result.From * 1000), To: v1.Time(result.To * 1000)}
	for _, series := range result.Lines {
		row := &stateRow{Label: series.Label}
		for _, point := range series.Rows {
			in := v1.StateInterval{From: v1.Time(point[0] * 1000), State: exact(point[1]), Kind: v1.StateNumber}
			row.spans = append(row.spans, span{in, time.Duration(result.Step) * time.Millisecond})
		}
		c.States.Rows = append(c.States.Rows, row)
	}
	c.States.draw()
	return nil
}

// draw names the states of all rows together, so that a state has the same colour in each row.
func (c *stateChart) draw() {
	var all []span
	for _, row := range c.Rows {
		all = append(all, row.spans...)
	}
	names := laneNames(all)
	c.Legend = slices.Compact(slices.SortedFunc(slices.Values(names), laneName.compare))
	for _, row := range c.Rows {
		n := len(row.spans)
		if n == 0 {
			continue
		}
		t := timeline{From: c.From, To: c.To}
		t.drawLanes(row.spans, names[:n])
		names = names[n:]
		slices.SortStableFunc(t.Lanes, func(a, b *lane) int { return cmp.Compare(b.Total, a.Total) })
		row.Lanes = t.Lanes
		row.Last = cmp.Or(row.Last, string(row.spans[n-1].Status), row.spans[n-1].Label())
	}
}
