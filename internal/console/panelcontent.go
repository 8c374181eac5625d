package console

import (
	"cmp"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/features/dashboard"
)

const (
	valuesMax       = 12
	tableRowsMax    = 100
	tableColumnsMax = 32 // the days of a month, and today

	// Devices per request. The first page fills a panel unless its sensors are rare, and each page scans the fleet.
	latestFirstPage  = 200
	latestLaterPages = 10_000
)

// panelContent is a panel that the node renders as HTML: any but a line plot.
type panelContent struct {
	panel
	Values []panelValue
	Table  panelTable
	States stateChart
	Notes  []string
}

type panelValue struct {
	Label, Text, Unit string
	Condition         string  // why a latest value is not in force
	Time              v1.Time // of a reading; 0 for the result of an expression
	Device            string  // to which the label links
	Bucket            string  // of an aggregate
	Tone, Exceeds     string  // by the thresholds of the panel
}

type panelTable struct {
	Labels, Columns []string // headings
	Rows            []panelRow
}

type panelRow struct {
	Labels []string
	Device string       // to which the label of an aggregated series links
	Values []panelValue // by column
	Time   v1.Time      // of the oldest reading
}

func showPanel(v *visit) (answer, error) {
	p, err := validPanelOf(v.r.URL.Query())
	if err != nil {
		return nil, err
	}
	c := &panelContent{panel: p}
	switch {
	case p.Plotted():
		return seeOther{to: p.URL("/explore")}, nil
	case dashboard.Instant(p.Type) && p.PromQL != "":
		err = c.evaluateValues(v)
	case dashboard.Aggregates(&p.Panel):
		err = c.readAggregates(v)
	case dashboard.Instant(p.Type):
		err = c.readValues(v)
	case p.PromQL != "":
		err = c.evaluateStates(v)
	default:
		err = c.readStates(v)
	}
	return view{template: "panel", data: c}, err
}

func (c *panelContent) note(format string, args ...any) {
	c.Notes = append(c.Notes, sentence(fmt.Sprintf(format, args...)))
}

func (c *panelContent) limit() int {
	return map[v1.PanelType]int{v1.PanelValue: valuesMax, v1.PanelTable: tableRowsMax, v1.PanelTimeline: stateRowsMax}[c.Type]
}

// latest returns the latest numbers and texts of the first devices that have one of the panel's sensors.
func (c *panelContent) latest(v *visit) (out []v1.DeviceReading, _ error) {
	query := url.Values{"devices": {c.DeviceList()}, "where": {c.Where}, "sensor": c.Sensors, "limit": {strconv.Itoa(latestFirstPage)}}
	for {
		page, err := get[v1.DeviceReadingList](v, "/api/v1/latest", query)
		if err != nil {
			return nil, err
		}
		if len(page.Unknown) > 0 {
			c.note("unknown devices: %s", clip(300, strings.Join(page.Unknown, ", ")))
		}
		out = slices.Concat(out, page.Readings, page.States)
		if shown := c.firstDevices(out); len(shown) < len(out) || page.Next == "" {
			return shown, nil
		}
		query.Set("cursor", page.Next)
		query.Set("limit", strconv.Itoa(latestLaterPages))
	}
}

// firstDevices sorts readings, and returns those of the devices that fit into the panel.
func (c *panelContent) firstDevices(readings []v1.DeviceReading) []v1.DeviceReading {
	slices.SortFunc(readings, func(a, b v1.DeviceReading) int {
		return cmp.Or(cmp.Compare(a.DeviceID, b.DeviceID), cmp.Compare(a.Sensor, b.Sensor))
	})
	devices := 0
	for i := range readings {
		if i > 0 && readings[i-1].DeviceID == readings[i].DeviceID {
			continue
		}
		if devices == c.limit() || c.Type != v1.PanelTable && i >= c.limit() {
			c.note("only the first %d devices are shown: narrow the selection", devices)
			return readings[:i]
		}
		devices++
	}
	return readings
}

func (c *panelContent) labelOf(r *v1.DeviceReading) string {
	if len(c.Sensors) > 1 || !slices.Contains(c.Sensors, r.Sensor) {
		return r.DeviceID + " " + visible(r.Sensor)
	}
	return r.DeviceID
}

func (c *panelContent) readValues(v *visit) error {
	readings, err := c.latest(v)
	if c.To != nil {
		c.note("these are the latest readings, regardless of the time range")
	}
	t := &c.Table
	t.Labels, t.Columns = []string{deviceLabel}, slices.Clone(c.Sensors)
	for i := range readings {
		if !slices.Contains(t.Columns, readings[i].Sensor) { // a tagged series
			t.Columns = append(t.Columns, readings[i].Sensor)
		}
	}
	for i := range readings {
		r := &readings[i]
		value := panelValue{Label: c.labelOf(r), Text: reading(r.Reading), Time: r.Time, Condition: r.Condition, Device: r.DeviceID}
		if r.Text == nil && !isBoolean(&r.Reading) {
			value.Unit = cmp.Or(c.Unit, r.Unit)
		}
		if r.Text == nil && r.Condition == "" {
			value = c.grade(value, float64(r.Value))
		}
		c.Values = append(c.Values, value)
		if i == 0 || readings[i-1].DeviceID != r.DeviceID {
			t.Rows = append(t.Rows, panelRow{Labels: []string{r.DeviceID}, Values: make([]panelValue, len(t.Columns)), Time: r.Time})
		}
		row := &t.Rows[len(t.Rows)-1]
		row.Time = min(row.Time, r.Time)
		row.Values[slices.Index(t.Columns, r.Sensor)] = value
	}
	return err
}

// Latest reports whether the panel shows the latest readings.
func (c *panelContent) Latest() bool { return len(c.Sensors) > 0 && !dashboard.Aggregates(&c.Panel) }

// readAggregates shows the latest bucket of each series as a value, and the latest buckets as the columns of a table.
func (c *panelContent) readAggregates(v *visit) error {
	c.Step = cmp.Or(c.Step, v1.StepAll)
	var l lines
	if err := l.readSensors(v, &c.panel); err != nil {
		return err
	}
	c.Notes = l.Notes
	var times []v1.Float
	for _, one := range l.Lines {
		for _, row := range one.Rows {
			times = append(times, row[0])
		}
	}
	slices.Sort(times)
	times = slices.Compact(times)
	if len(times) > tableColumnsMax && c.Type == v1.PanelTable {
		c.note("only the last %d of %s buckets are shown", tableColumnsMax, count(len(times)))
	}
	times = times[max(0, len(times)-tableColumnsMax):]
	c.Table.Labels = []string{"Series"}
	for _, at := range times {
		c.Table.Columns = append(c.Table.Columns, cmp.Or(c.bucketName(at), "Value"))
	}
	if c.Top+c.Bottom > 0 {
		slices.SortStableFunc(l.Lines, func(a, b *line) int {
			return (c.Bottom - c.Top) * cmp.Compare(a.Rows[len(a.Rows)-1][1], b.Rows[len(b.Rows)-1][1])
		})
	}
	for _, one := range l.Lines {
		c.addLine(one, times)
	}
	return nil
}

func (c *panelContent) addLine(one *line, times []v1.Float) {
	row := panelRow{Labels: []string{one.Label}, Device: one.device, Values: make([]panelValue, len(times))}
	for _, point := range one.Rows {
		if i := slices.Index(times, point[0]); i >= 0 {
			row.Values[i] = c.numeric(float64(point[1]), one.Unit)
		}
	}
	c.Table.Rows = append(c.Table.Rows, row)
	last := one.Rows[len(one.Rows)-1]
	value := c.numeric(float64(last[1]), one.Unit)
	value.Label = one.Label
	value.Device = one.device
	value.Bucket = c.bucketName(last[0])
	c.Values = append(c.Values, value)
}

func (c *panelContent) numeric(value float64, unit string) panelValue {
	return c.grade(panelValue{Text: number(value), Unit: unit}, value)
}

// bucketName returns "" for the bucket of the whole period.
func (c *panelContent) bucketName(millis v1.Float) string {
	zone, _ := time.LoadLocation(c.TZ) // the panel is valid
	at := time.UnixMilli(int64(millis)).In(cmp.Or(zone, time.UTC))
	switch {
	case c.Step == v1.StepAll:
		return ""
	case stepLength(c.Step) >= 24*time.Hour:
		return at.Format(time.DateOnly)
	}
	return at.Format(time.DateTime + " MST")
}

// evaluateValues runs an instant query at the end of the time range. It keeps the order of the result, as of sort_desc.
func (c *panelContent) evaluateValues(v *visit) error {
	w, _, end := v.console.pacer.begin(&c.panel)
	result, err := v.api.PromQL(v.ctx(), client.PromQLQuery{Expr: c.PromQL, At: w.to, MaxAge: w.maxAge, Timeout: panelTimeout})
	end()
	for _, text := range slices.Concat(result.Warnings, result.Infos) {
		c.note("%s", visible(text))
	}
	shown := result.Series[:min(len(result.Series), c.limit())]
	if len(shown) < len(result.Series) {
		c.note("only the first %d of %s series are shown: aggregate, or use topk", len(shown), count(len(result.Series)))
	}
	names := distinguishingLabels(shown)
	c.Table = panelTable{Labels: labelNames(shown), Columns: []string{"Value"}}
	if slices.Contains(c.Table.Labels, deviceLabel) { // such series have all attributes of their devices
		c.Table.Labels = names
	}
	for _, s := range shown {
		var row panelRow
		for _, name := range c.Table.Labels {
			row.Labels = append(row.Labels, s.Labels[name])
		}
		for _, point := range s.Points {
			value := c.numeric(point.Value, c.Unit)
			value.Label = seriesLabel(s.Labels, names)
			value.Device = s.Labels[deviceLabel]
			row.Values = append(row.Values, value)
		}
		c.Values = append(c.Values, row.Values...)
		c.Table.Rows = append(c.Table.Rows, row)
	}
	return err
}

// Localized shows the name of a bucket in the zone of the browser, unless the panel names a zone.
func (c *panelContent) Localized(name string) any {
	if c.TZ == "" && c.Step != "" {
		return dated(name)
	}
	return visible(name)
}

// Bounds returns the start and end from which the time picker moves, or nil for the latest readings, which have no range.
func (c *panelContent) Bounds() []v1.Time {
	if dashboard.Instant(c.Type) && c.Latest() {
		return nil
	}
	from, to, _ := dashboard.Range(&c.Panel, time.Now()) // the panel is valid
	return []v1.Time{v1.Time(from.UnixMicro()), v1.Time(to.UnixMicro())}
}
