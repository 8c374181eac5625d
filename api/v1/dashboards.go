package v1

// Dashboard is a named list of saved queries, which the console plots.
type Dashboard struct {
	Name     string  `json:"name" example:"freezers"`
	Revision uint64  `json:"revision" doc:"starts at 1 and increases with every change"`
	Panels   []Panel `json:"panels" nullable:"false"`

	Variables []string `json:"variables,omitempty" doc:"attributes such as site, or group or device_id, by which viewers narrow all panels"`
}

// PanelType is the way in which a panel shows its query.
type PanelType string

// The types of panels.
const (
	PanelLines    PanelType = ""
	PanelValue    PanelType = "value"    // the current value of each series, in large type
	PanelTable    PanelType = "table"    // the current values, with a row per device or series
	PanelTimeline PanelType = "timeline" // the states of each series over time
	PanelBars     PanelType = "bars"     // a bar for each series and bucket
)

// Panel is one query of a dashboard. It has either a PromQL expression or sensors.
type Panel struct {
	Title  string `json:"title" example:"Temperature by site"`
	PromQL string `json:"promql,omitempty" example:"avg by (site) (temperature)"`

	Sensors []string `json:"sensors,omitempty"`
	Devices []string `json:"devices,omitempty" doc:"device ids; omit devices and where to select all devices"`
	Where   string   `json:"where,omitempty" doc:"filter expression, instead of devices"`
	Agg     string   `json:"agg,omitempty" doc:"comma-separated aggregates, as for GET /api/v1/readings; default: avg, or the latest readings in a value or table panel"`
	Split   bool     `json:"split,omitempty" doc:"draw a separate plot for each sensor"`

	Period string `json:"period,omitempty" example:"24h" doc:"length of a time range that ends now; default: 1h"`
	From   *Time  `json:"from,omitempty" doc:"start of a fixed time range, instead of period"`
	To     *Time  `json:"to,omitempty" doc:"end of that range; default: now"`

	Type PanelType `json:"type,omitempty" doc:"bars, value, table or timeline; omit it for a line plot"`
	Unit string    `json:"unit,omitempty" doc:"shown after the numbers, such as °C; default: the declared unit of an aggregated sensor"`

	Step         string   `json:"step,omitempty" example:"1d" doc:"this and the following fields are the parameters of GET /api/v1/readings; default: a step that suits the range"`
	TZ           string   `json:"tz,omitempty" example:"Europe/Oslo"`
	Offset       string   `json:"offset,omitempty"`
	By           []string `json:"by,omitempty"`
	AttributesAt string   `json:"attributes_at,omitempty"`
	Fill         string   `json:"fill,omitempty"`
	MaxHold      string   `json:"max_hold,omitempty"`
	Top          int      `json:"top,omitempty"`
	Bottom       int      `json:"bottom,omitempty"`
	Partial      bool     `json:"partial,omitempty"`

	Width      string          `json:"width,omitempty" doc:"quarter, third, half or full; default: quarter for a value, otherwise half, widened to fill the row"`
	Height     string          `json:"height,omitempty" doc:"small or large; omit it for the medium height"`
	Thresholds PanelThresholds `json:"thresholds,omitzero" required:"false" doc:"lines on the left axis of a plot, or the colours of values"`
	RightAxis  []string        `json:"right_axis,omitempty" doc:"series that a plot draws on a second axis, by sensor, name in the legend or value of a PromQL label"`
	RightUnit  string          `json:"right_unit,omitempty" doc:"replaces unit for these series"`
}

// PanelThresholds are the limits beyond which a panel marks a value.
type PanelThresholds struct {
	WarningAbove  *float64 `json:"warning_above,omitempty"`
	CriticalAbove *float64 `json:"critical_above,omitempty"`
	WarningBelow  *float64 `json:"warning_below,omitempty"`
	CriticalBelow *float64 `json:"critical_below,omitempty"`
}

// DashboardRequest is the body of PUT /api/v1/dashboards/{name}.
type DashboardRequest struct {
	Revision *uint64 `json:"revision,omitempty" doc:"fail with 409 unless this is the current revision; 0 requires that the dashboard does not exist"`
	Panels   []Panel `json:"panels" nullable:"false"`
	Name     string  `json:"name,omitempty" doc:"ignored, so that the response to GET can be submitted"`

	Variables []string `json:"variables,omitempty" doc:"attributes such as site, or group or device_id, by which viewers narrow all panels"`
}

// DashboardList answers GET /api/v1/dashboards.
type DashboardList struct {
	Dashboards []Dashboard `json:"dashboards" nullable:"false"`
}
