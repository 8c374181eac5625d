package tables

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/internal/features/feed"
	"github.com/sluice-iot/sluice/internal/features/views"
	"github.com/sluice-iot/sluice/internal/lib/duration"
	"github.com/sluice-iot/sluice/shard/device/keeping"
	"github.com/sluice-iot/sluice/store"
)

// Kind names the kind of setting and its documents.
const Kind = "table"

const (
	// tablesMax bounds the connections and the batches of a node.
	tablesMax = 32
	bytesMax  = 48 << 10
	// windowMax keeps compressed batches away from the chunks that the compression policy changes.
	windowMax = 6 * time.Hour
	prefixMax = 20
)

// The values of Table.OtherSensors.
const (
	otherColumns = "columns"
	otherJSON    = "json"
	otherIgnore  = "ignore"
)

const (
	fromEarliest = "earliest"
	fromNow      = "now"
)

// Table is the setting.
type Table struct {
	URL            string         `json:"url" writeOnly:"true" doc:"The database, as postgres://user:password@host/database."`
	Table          string         `json:"table,omitempty" doc:"The name in SQL. The default is the name of the setting."`
	Devices        string         `json:"devices,omitempty" doc:"A selector. The default is all devices."`
	Columns        []views.Column `json:"columns,omitempty" doc:"Sensors and attributes with their names and types."`
	OtherSensors   string         `json:"other_sensors,omitempty" doc:"For sensors that are not listed: columns (default), json or ignore."`
	ColumnPrefix   string         `json:"column_prefix,omitempty" doc:"Begins the names of their columns."`
	TimeColumn     string         `json:"time_column,omitempty" doc:"The default is time."`
	DeviceColumn   string         `json:"device_column,omitempty" doc:"The default is device_id."`
	OtherColumn    string         `json:"other_column,omitempty" doc:"The jsonb column for values without a column. The default is other."`
	ScoreColumn    string         `json:"score_column,omitempty" doc:"A column for the highest anomaly score of a row."`
	ReceivedColumn string         `json:"received_column,omitempty" doc:"A column for the receive time."`
	AlertsTable    string         `json:"alerts_table,omitempty" doc:"A table for the alerts of the devices."`
	Window         string         `json:"window,omitempty" doc:"Write compressed batches at this interval, such as 10m."`
	Retention      string         `json:"retention,omitempty" doc:"Drop older rows, such as 90d. The default is forever."`
	From           string         `json:"from,omitempty" doc:"earliest (default) or now."`
}

// document is the stored form of a setting.
type document struct {
	Table
	// ID separates the positions from those of other clusters, and of earlier settings with the same name.
	ID      string `json:"id"`
	Created int64  `json:"created"` // microseconds
}

// definition is a valid document with its defaults.
type definition struct {
	document
	name, text string
	sqlName    string
	window     time.Duration
	keep       store.Keep
}

var validName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9_.-]{0,62}$`)

// CheckName refuses a name that a setting cannot have.
func CheckName(name string) error {
	if !validName.MatchString(name) {
		return errors.New("the name must have 1 to 63 letters, digits and the characters _.-; set table for another name in SQL")
	}
	return nil
}

func consumerOf(name string) string { return feed.TablePrefix + name }

func parse(name, text string) (*definition, error) {
	d := &definition{name: name, text: text}
	if err := json.Unmarshal([]byte(text), &d.document); err != nil {
		return nil, fmt.Errorf("decode table %s: %w", name, err)
	}
	d.sqlName = cmp.Or(d.Table.Table, name)
	d.OtherSensors = cmp.Or(d.OtherSensors, otherColumns)
	d.TimeColumn = cmp.Or(d.TimeColumn, "time")
	d.DeviceColumn = cmp.Or(d.DeviceColumn, "device_id")
	d.OtherColumn = cmp.Or(d.OtherColumn, "other")
	d.From = cmp.Or(d.From, fromEarliest)
	for i, c := range d.Columns {
		d.Columns[i] = c.WithDefaults()
	}
	return d, cmp.Or(CheckName(name), d.checkChoices(), d.checkNames(), d.parseDurations())
}

func (d *definition) checkChoices() error {
	switch {
	case d.URL == "":
		return errors.New("url is missing")
	case !slices.Contains([]string{otherColumns, otherJSON, otherIgnore}, d.OtherSensors):
		return fmt.Errorf("other_sensors is %.40q: use columns, json or ignore", d.OtherSensors)
	case d.From != fromEarliest && d.From != fromNow:
		return fmt.Errorf("from is %.40q: use earliest or now", d.From)
	case d.OtherSensors == otherIgnore && !slices.ContainsFunc(d.Columns, func(c views.Column) bool { return c.Sensor != "" }):
		return errors.New("columns needs at least one sensor, because other_sensors is ignore")
	}
	return views.CheckSelector(d.Devices)
}

// fixedColumns returns the names of the columns that belong to no sensor or attribute.
func (d *definition) fixedColumns() []string {
	names := []string{d.TimeColumn, d.DeviceColumn, d.OtherColumn, d.ScoreColumn, d.ReceivedColumn}
	return slices.DeleteFunc(names, func(name string) bool { return name == "" })
}

func (d *definition) checkNames() error {
	fixed := d.fixedColumns()
	for _, name := range append([]string{d.sqlName, cmp.Or(d.AlertsTable, d.sqlName)}, fixed...) {
		if !views.IsIdentifier(name) {
			return fmt.Errorf("invalid name %.80q: use at most 63 bytes, without control characters", name)
		}
	}
	for _, name := range []string{d.sqlName, d.AlertsTable} {
		if strings.HasPrefix(name, "sluice") || strings.HasPrefix(name, "pg_") {
			return fmt.Errorf("the name %s is reserved, like all that begin with sluice or pg_", name)
		}
	}
	sensors := map[string]bool{}
	for i, c := range d.Columns {
		if c.Sensor != "" && sensors[c.Sensor] {
			return fmt.Errorf("columns.%d: the sensor %q already has a column", i, c.Sensor)
		}
		sensors[c.Sensor] = true
	}
	switch {
	case d.AlertsTable == d.sqlName:
		return errors.New("alerts_table needs a name of its own")
	case len(slices.Compact(slices.Sorted(slices.Values(fixed)))) < len(fixed):
		return errors.New("the columns for the time, device, other values, score and receive time need different names")
	case len(d.ColumnPrefix) > prefixMax || !views.IsIdentifier(d.ColumnPrefix+"_"):
		return fmt.Errorf("column_prefix must have at most %d bytes, without control characters", prefixMax)
	}
	return views.CheckColumns(d.Columns, fixed...)
}

func (d *definition) parseDurations() (err error) {
	if d.keep, err = keeping.ParseKeep(cmp.Or(d.Retention, "forever")); err != nil {
		return err
	}
	d.window, err = duration.Parse(cmp.Or(d.Window, "0s"))
	if err != nil || d.window < 0 || d.window > windowMax {
		return fmt.Errorf("invalid window %.40q: use a duration of up to 6h, such as 10m", d.Window)
	}
	return nil
}
