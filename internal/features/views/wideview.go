package views

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/sluice-iot/sluice/cluster/settings"
	"github.com/sluice-iot/sluice/shard/device/filter"
	"github.com/sluice-iot/sluice/telemetry"
)

// Kind names the kind of setting and its documents.
const Kind = "view"

const (
	// ColumnsMax keeps the planning of a query short.
	ColumnsMax = 250
	// viewsMax bounds the selectors that the leader of the meta group evaluates.
	viewsMax = 64
	bytesMax = 48 << 10
	// identifierMax is the length at which PostgreSQL silently truncates a name.
	identifierMax = 63
)

// The types of columns.
const (
	Number  = "number"
	Boolean = "boolean"
	Text    = "text"
)

// View is the setting. Its name is that of the SQL view.
type View struct {
	Devices string   `json:"devices,omitempty"` // a selector; empty is all devices
	Columns []Column `json:"columns"`
}

// Column has either a sensor or an attribute.
type Column struct {
	Name      string `json:"name,omitempty"` // default: the sensor or attribute
	Sensor    string `json:"sensor,omitempty"`
	Attribute string `json:"attribute,omitempty"`
	Type      string `json:"type,omitempty"` // default: Number for a sensor, Text for an attribute
}

// WithDefaults returns the column with its name and type.
func (c Column) WithDefaults() Column {
	c.Name = cmp.Or(c.Name, c.Sensor, c.Attribute)
	if c.Attribute != "" {
		c.Type = cmp.Or(c.Type, Text)
	}
	c.Type = cmp.Or(c.Type, Number)
	return c
}

// Appends reports whether the view only adds columns at the end of an earlier one, so that dependent views keep working.
func (v View) Appends(earlier View) bool {
	return len(v.Columns) >= len(earlier.Columns) && slices.EqualFunc(v.Columns[:len(earlier.Columns)], earlier.Columns, func(a, b Column) bool {
		return a.WithDefaults().Name == b.WithDefaults().Name && a.WithDefaults().Type == b.WithDefaults().Type
	})
}

func printable(name string, bytesMax int) bool {
	return name != "" && len(name) <= bytesMax && utf8.ValidString(name) && !strings.ContainsFunc(name, unicode.IsControl)
}

// ownNames are the tables of Sluice that have neither of the reserved prefixes.
var ownNames = []string{"devices", "device_changes", "anomalies", "dead_letters", "dead_messages", "flush_watermarks", "feed_journal", "sensor_declarations"}

// CheckName refuses a name that a view cannot have.
func CheckName(name string) error {
	switch {
	case !printable(name, identifierMax):
		return fmt.Errorf("the name must have 1 to %d bytes, without control characters", identifierMax)
	case strings.HasPrefix(name, "telemetry") || strings.HasPrefix(name, "sluice") || strings.HasPrefix(name, "pg_") || slices.Contains(ownNames, name):
		return fmt.Errorf("the name %s is reserved, like all that begin with telemetry, sluice or pg_", name)
	}
	return nil
}

// IsIdentifier reports whether PostgreSQL keeps a quoted name as it is.
func IsIdentifier(name string) bool { return printable(name, identifierMax) }

// Validate names the first invalid field.
func (v View) Validate() error {
	if err := CheckColumns(v.Columns, "time", "device_id"); err != nil {
		return err
	}
	if !slices.ContainsFunc(v.Columns, func(c Column) bool { return c.Sensor != "" }) {
		return errors.New("columns needs at least one sensor")
	}
	return CheckSelector(v.Devices)
}

// CheckColumns names the first column that is invalid, or has the name of another or of a fixed one.
func CheckColumns(columns []Column, fixed ...string) error {
	if len(columns) > ColumnsMax {
		return fmt.Errorf("there are %d columns, and at most %d are allowed", len(columns), ColumnsMax)
	}
	names := slices.Clone(fixed)
	for i, c := range columns {
		c = c.WithDefaults()
		if err := c.validate(); err != nil {
			return fmt.Errorf("columns.%d: %w", i, err)
		}
		if slices.Contains(names, c.Name) {
			return fmt.Errorf("columns.%d: the row already has a column %q: set another name", i, c.Name)
		}
		names = append(names, c.Name)
	}
	return nil
}

// CheckSelector validates the field devices.
func CheckSelector(devices string) error {
	if devices == "" {
		return nil
	}
	if _, err := filter.ParseSelector(devices); err != nil {
		return fmt.Errorf("devices: %w", err)
	}
	return nil
}

func (c Column) validate() error {
	switch {
	case (c.Sensor == "") == (c.Attribute == ""):
		return errors.New("set either sensor or attribute")
	case !printable(c.Sensor+c.Attribute, sourceMax):
		return fmt.Errorf("the sensor or attribute must have at most %d bytes, without control characters", sourceMax)
	case !printable(c.Name, identifierMax):
		return fmt.Errorf("set a name of at most %d bytes, without control characters", identifierMax)
	case c.Type != Number && c.Type != Boolean && c.Type != Text:
		return fmt.Errorf("type is %.40q: use number, boolean or text", c.Type)
	}
	return nil
}

// sourceMax covers a series with tags.
const sourceMax = 4 * telemetry.NameBytesMax

// Decode returns the valid documents, and an error for the others.
func Decode(texts map[string]string) (views map[string]View, err error) {
	views = map[string]View{}
	for name, text := range texts {
		var v View
		if invalid := json.Unmarshal([]byte(text), &v); invalid != nil {
			err = errors.Join(err, fmt.Errorf("decode view %s: %w", name, invalid))
		} else if invalid := cmp.Or(CheckName(name), v.Validate()); invalid != nil {
			err = errors.Join(err, fmt.Errorf("view %s: %w", name, invalid))
		} else {
			views[name] = v
		}
	}
	return views, err
}

// SettingsKind describes the documents. They are read on demand, so a node only reports the invalid ones.
func SettingsKind() settings.Kind {
	validate := func(texts map[string]string) error {
		_, err := Decode(texts)
		return err
	}
	check := func(texts map[string]string, name string) error {
		return validate(map[string]string{name: texts[name]})
	}
	return settings.Kind{Name: Kind, Max: viewsMax, BytesMax: bytesMax, Check: check, Use: validate}
}
