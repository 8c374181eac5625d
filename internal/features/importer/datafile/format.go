package datafile

import (
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/goccy/go-yaml"

	"github.com/sluice-iot/sluice/telemetry"
)

// Kinds of input.
const (
	KindAuto         = "auto"
	KindCSV          = "csv"    // text with a field for each column
	KindJSON         = "json"   // objects: a document, or one a line
	KindNDJSON       = "ndjson" // the same, one a line
	KindWorkbook     = "xlsx"
	KindParquet      = "parquet"
	KindLineProtocol = "line-protocol" // of InfluxDB
	KindMessages     = "messages"      // JSON in the form of a telemetry payload, which is sent as it is
)

// What a column can be, beside the name under which its values are stored.
const (
	IsTime   = "@time"
	IsDevice = "@device"
	IsSensor = "@sensor" // it names the sensor of the value in the same row
	IsValue  = "@value"
	IsSkip   = "@skip"

	IsAttribute   = "@attribute" // it describes the device
	IsQuality     = "@quality"
	IsUnit        = "@unit"        // a unit, or the hemisphere of a coordinate
	IsAlternative = "@alternative" // it holds the value where the value column is empty
)

// mappable are the roles that Options.Map can assign.
var mappable = []string{IsTime, IsDevice, IsSensor, IsValue, IsSkip, IsAttribute, IsUnit}

// NoTime as Format.Time says that rows have no time.
const NoTime = "none"

// Format says how a file is read. Detect fills in what is empty. It can be written to a file, changed
// and used again; FORMAT.md describes that file.
type Format struct {
	Kind      string   `yaml:"kind,omitempty" json:"kind,omitempty"`
	Member    string   `yaml:"member,omitempty" json:"member,omitempty"`     // file of an archive
	Sheets    []string `yaml:"sheets,omitempty" json:"sheets,omitempty"`     // of a workbook, read one behind the other
	Records   string   `yaml:"records,omitempty" json:"records,omitempty"`   // where a document has its list: data.readings[]
	Encoding  string   `yaml:"encoding,omitempty" json:"encoding,omitempty"` // of text, by its IANA name
	LineEnd   string   `yaml:"line_end,omitempty" json:"line_end,omitempty"` // cr where lines end with carriage returns alone
	Delimiter string   `yaml:"delimiter,omitempty" json:"delimiter,omitempty"`
	Bordered  bool     `yaml:"bordered,omitempty" json:"bordered,omitempty"` // fields stand between | at both ends
	Influx    bool     `yaml:"influx,omitempty" json:"influx,omitempty"`     // annotated CSV of InfluxDB
	Header    int64    `yaml:"header,omitempty" json:"header,omitempty"`     // line of the names, 0 where there are none
	Data      int64    `yaml:"data,omitempty" json:"data,omitempty"`         // first line with data
	Clocks    []string `yaml:"clocks,omitempty" json:"clocks,omitempty"`     // columns named by times of day, which Columns has as two

	Nesting Nesting `yaml:"nesting,omitempty" json:"nesting,omitzero"`

	Decimal   string   `yaml:"decimal,omitempty" json:"decimal,omitempty"`     // mark before decimals
	Thousands string   `yaml:"thousands,omitempty" json:"thousands,omitempty"` // mark between thousands
	NoValue   []string `yaml:"no_value,omitempty" json:"no_value,omitempty"`   // words and numbers that mark a missing value
	Words     bool     `yaml:"words,omitempty" json:"words,omitempty"`         // on and off are true and false

	// Device is a column, or a template like engine-{unit}; DeviceID is the device of the whole file.
	Device   string `yaml:"device,omitempty" json:"device,omitempty"`
	DeviceID string `yaml:"device_id,omitempty" json:"device_id,omitempty"`

	// Topics says that rows are recorded MQTT messages, see Recorded.
	Topics bool `yaml:"topics,omitempty" json:"topics,omitempty"`

	// Time is a column, a template like {date} {time}, or NoTime.
	Time       string        `yaml:"time,omitempty" json:"time,omitempty"`
	TimeUnit   string        `yaml:"time_unit,omitempty" json:"time_unit,omitempty"`
	TimeLayout string        `yaml:"time_layout,omitempty" json:"time_layout,omitempty"` // as Go writes it
	DateOrder  string        `yaml:"date_order,omitempty" json:"date_order,omitempty"`   // dmy, mdy or ymd
	TimeZone   string        `yaml:"time_zone,omitempty" json:"time_zone,omitempty"`     // of times that name none
	TimeBase   time.Time     `yaml:"time_base,omitempty" json:"time_base,omitzero"`
	TimeStep   time.Duration `yaml:"time_step,omitempty" json:"time_step,omitempty"`
	TimeFrom   time.Time     `yaml:"time_from,omitempty" json:"time_from,omitzero"`  // earlier rows are skipped
	TimeTo     time.Time     `yaml:"time_to,omitempty" json:"time_to,omitzero"`      // exclusive
	HourEnds   bool          `yaml:"hour_ends,omitempty" json:"hour_ends,omitempty"` // the time ends with the number of an hour, 1 to 24
	Newest     bool          `yaml:"newest_first,omitempty" json:"newest_first,omitempty"`

	// Elder are the sensors of an import that a release without formats has begun, in its order. The rest is
	// read as that did: the name of a zone says nothing, and without times a bad cell costs its line, so that what
	// is sent again is recognised.
	Elder []string `yaml:"-" json:"elder,omitempty"`

	Columns []Column `yaml:"columns,omitempty" json:"columns,omitempty"`
}

// Column is one column of the file.
type Column struct {
	Name string `yaml:"name" json:"name"`
	Is   string `yaml:"is" json:"is"` // a sensor's name, or one of IsTime and the like
	Unit string `yaml:"unit,omitempty" json:"unit,omitempty"`
	Why  string `yaml:"why,omitempty" json:"why,omitempty"` // it is skipped

	States bool   `yaml:"states,omitempty" json:"states,omitempty"` // its words are stored as text states
	Time   string `yaml:"time,omitempty" json:"time,omitempty"`     // of its values, if not Format.Time
	Of     string `yaml:"of,omitempty" json:"of,omitempty"`         // the column that a quality or unit describes; default: all
	Codes  string `yaml:"codes,omitempty" json:"codes,omitempty"`   // of a quality, see FORMAT.md
	Part   string `yaml:"part,omitempty" json:"part,omitempty"`     // of a recorded message: topic, payload or member
}

// Options is what is known of a file before it is read.
type Options struct {
	Path  string    // "-" is Stdin
	Stdin io.Reader // used for "-"
	// Spool writes standard input to a temporary file first, so that all of it decides and it can be read
	// again.
	Spool bool

	Format             // what is said; the rest is found out
	Complete  bool     // Format is all there is to say: it comes from a state file
	Fixed     bool     // and this one from a format file: the columns of the input have to be the same
	NoHeader  bool     // the first line is data already
	Names     []string // of the columns, for a file without header; default c1, c2, ...
	Sensors   []string // columns with values; default: all others that hold numbers
	Map       []string // COLUMN=NAME, or COLUMN=@time and the like
	Quality   []string // COLUMN, COLUMN=CODES or NoQuality
	Flatten   bool     // read messages as rows too
	Judge     bool     // for the detector: nothing is stored, so what is unclear is read the likelier way and said, labels are left out and rows without time are counted
	Unlimited bool     // rows may have more sensors than a message

	// Attributes lists columns, or members of "metadata", that are read as attributes if the file has them.
	Attributes []string
}

// Validate returns every problem that does not depend on the file.
func (o *Options) Validate() error {
	var errs []error
	problem := func(format string, args ...any) { errs = append(errs, fmt.Errorf(format, args...)) }
	if !slices.Contains([]string{"", KindAuto, KindCSV, KindJSON, KindNDJSON, KindWorkbook, KindParquet, KindLineProtocol, KindMessages}, o.Kind) {
		problem("unknown format %q: use auto, csv, json, ndjson, xlsx, parquet or line-protocol", o.Kind)
	}
	if o.Device != "" && o.DeviceID != "" {
		problem("--device and --device-id cannot be combined")
	}
	if o.Topics && !o.Fixed && !o.Complete && (o.Device+o.DeviceID != "" || len(o.Sensors)+len(o.Quality)+len(o.NoValue) > 0) {
		problem("--mapped takes devices and sensors from the mappings: omit --device, --device-id, --sensors, --quality and --no-value")
	}
	if o.DeviceID != "" && !telemetry.ValidDeviceID(o.DeviceID) {
		problem("device-id %q: %w", o.DeviceID, telemetry.ErrDeviceID)
	}
	if !slices.Contains([]string{"", "auto", unitSeconds, unitMillis, unitMicros, unitNanos, unitExcel, unitExcelUS, unitDigits}, o.TimeUnit) {
		problem("unknown time-unit %q: use auto, s, ms, us, ns or excel", o.TimeUnit)
	}
	if !slices.Contains([]string{"", orderDMY, orderMDY, orderYMD}, o.DateOrder) {
		problem("unknown date-order %q: use dmy, mdy or ymd", o.DateOrder)
	}
	if o.TimeBase.IsZero() != (o.TimeStep == 0) {
		problem("--time-base and --time-step must be used together")
	}
	if !o.TimeTo.IsZero() && !o.TimeFrom.Before(o.TimeTo) {
		problem("--time-from must be before --time-to")
	}
	if o.TimeStep < 0 {
		problem("invalid time-step %v: use a positive duration", o.TimeStep)
	}
	if o.TimeStep > 0 && (o.TimeLayout != "" || o.TimeUnit != "" && o.TimeUnit != "auto") {
		problem("--time-step cannot be combined with --time-unit or --time-layout")
	}
	if len(o.Names) > 0 && !o.NoHeader {
		problem("--columns requires --no-header")
	}
	if _, _, err := delimiterOf(o.Delimiter); err != nil {
		errs = append(errs, err)
	}
	if !slices.Contains([]string{"", ".", ","}, o.Decimal) {
		problem("invalid decimal separator %q: use . or ,", o.Decimal)
	}
	if _, err := newZone(o.TimeZone); err != nil {
		errs = append(errs, err)
	}
	if _, err := encodingNamed(o.Encoding); err != nil {
		errs = append(errs, err)
	}
	for _, m := range o.Map {
		if i := strings.LastIndexByte(m, '='); i < 1 || i == len(m)-1 {
			problem("invalid --map %q: use COLUMN=NAME, or COLUMN=@time, @device, @sensor, @value, @unit, @attribute or @skip", m)
		} else if is := m[i+1:]; is[0] == '@' && !slices.Contains(mappable, is) {
			problem("invalid --map %q: %s is not one of @time, @device, @sensor, @value, @unit, @attribute or @skip", m, is)
		}
	}
	return errors.Join(errs...)
}

// Load reads a format from its file.
func Load(path string) (*Format, error) {
	b, err := os.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("read format: %w", err)
	}
	f := &Format{}
	if err := yaml.UnmarshalWithOptions(b, f, yaml.Strict()); err != nil {
		return nil, fmt.Errorf("read format %s: %s", path, strings.Join(strings.Fields(yaml.FormatError(err, false, false)), " "))
	}
	if f.Kind == "" {
		return nil, fmt.Errorf("read format %s: kind is missing: generate a format file with --dry-run --save-format FILE and edit it", path)
	}
	return f, nil
}

// Encode is the format as its file has it.
func (f *Format) Encode() ([]byte, error) {
	b, err := yaml.Marshal(f)
	if err != nil {
		return nil, fmt.Errorf("encode format: %w", err)
	}
	return append([]byte("# File format description for the --format-file flag of sluice import and sluice detect.\n"), b...), nil
}

// column finds a column by its name.
func (f *Format) column(what, name string) (int, error) {
	if i := f.index(name); i >= 0 {
		return i, nil
	}
	return 0, fmt.Errorf("%s: no column %q, the columns are %s", what, name, listed(f.names()))
}

func (f *Format) index(name string) int {
	return slices.IndexFunc(f.Columns, func(c Column) bool { return c.Name == name })
}

func (f *Format) names() []string {
	out := make([]string, len(f.Columns))
	for i, c := range f.Columns {
		out[i] = c.Name
	}
	return out
}

// listed writes names for a person, who may have given a file that has none.
func listed(names []string) string {
	const bytesMax = 400 // a few lines of a terminal
	var b strings.Builder
	for i, c := range names {
		if b.Len() > bytesMax {
			fmt.Fprintf(&b, " and %d more", len(names)-i)
			break
		}
		if i > 0 {
			b.WriteString(", ")
		}
		b.WriteString(shown(c))
	}
	return b.String()
}

// shown is a name without what would disturb a terminal.
func shown(name string) string {
	if len(name) > telemetry.NameBytesMax {
		name = strings.ToValidUTF8(name[:telemetry.NameBytesMax], "")
	}
	if q := fmt.Sprintf("%q", name); len(q) != len(name)+2 {
		return q
	}
	return name
}
