package datacmd

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/alecthomas/kong"

	"github.com/sluice-iot/sluice/cmd/sluice/internal/flagvalue"
	"github.com/sluice-iot/sluice/internal/features/importer/datafile"
	"github.com/sluice-iot/sluice/internal/lib/duration"
)

// inputFlags say what import and detect cannot find out of a file.
type inputFlags struct {
	File string `arg:"" help:"CSV, JSON, NDJSON, Excel (.xlsx), Parquet or InfluxDB line protocol file, optionally compressed; - for standard input."`
	fileFlags
}

// defaultFileFlags is the value of fileFlags if none is given.
var defaultFileFlags = fileFlags{Format: "auto", Delimiter: "auto", TimeUnit: "auto"}

// fileFlags are inputFlags without the argument.
type fileFlags struct {
	Format     string   `group:"Input:" default:"auto" enum:"auto,csv,json,ndjson,xlsx,parquet,line-protocol" help:"Input format: auto, csv, json, ndjson (one object or message per line), xlsx, parquet or line-protocol."`
	Delimiter  string   `group:"Input:" default:"auto" help:"CSV delimiter: a character, tab, space (runs of whitespace) or auto."`
	Decimal    string   `group:"Input:" placeholder:"MARK" help:"Decimal separator (. or ,) if it cannot be detected."`
	Encoding   string   `group:"Input:" placeholder:"NAME" help:"Text encoding, such as windows-1252 or shift_jis; default: that of a byte order mark, or UTF-8."`
	NoHeader   bool     `group:"Input:" help:"Treat the first line as data."`
	Columns    []string `group:"Input:" placeholder:"NAME" help:"Column names for a file without a header; default: c1,c2,..."`
	Sheet      []string `group:"Input:" placeholder:"NAME" help:"Workbook sheets to read; default: all sheets with the same columns."`
	Member     string   `group:"Input:" placeholder:"NAME" help:"File to read from a zip archive that contains several."`
	Records    string   `group:"Input:" placeholder:"PATH" help:"Path to the array of records in a JSON document, such as data.readings[]."`
	FormatFile string   `group:"Input:" placeholder:"FILE" help:"Use a format description written by --save-format."`
	SaveFormat string   `group:"Input:" placeholder:"FILE" help:"Save the detected format to FILE for editing and reuse."`

	Device    string   `group:"Mapping:" placeholder:"COLUMN" help:"Device id column, or a template such as engine-{unit}; default: device_id, device or id."`
	Time      string   `group:"Mapping:" placeholder:"COLUMN" help:"Time column, a template such as {date} {time}, or none; default: detected by name and content."`
	TimeUnit  string   `group:"Mapping:" default:"auto" enum:"auto,s,ms,us,ns,excel" help:"Unit of Unix timestamps, or excel for spreadsheet dates; auto detects it by magnitude."`
	Layout    string   `group:"Mapping:" name:"time-layout" placeholder:"LAYOUT" help:"Custom time format as a Go layout, such as 02.01.2006 15:04."`
	TimeZone  string   `group:"Mapping:" placeholder:"ZONE" help:"Time zone for times without one, such as Europe/Berlin or +01:00; default: UTC."`
	DateOrder string   `group:"Mapping:" placeholder:"ORDER" help:"Order of ambiguous dates: dmy, mdy or ymd."`
	Base      string   `group:"Mapping:" name:"time-base" placeholder:"TIME" help:"If the time column counts cycles: the time of cycle 0."`
	Step      string   `group:"Mapping:" name:"time-step" placeholder:"DURATION" help:"If the time column counts cycles: the duration of one cycle."`
	Map       []string `group:"Mapping:" sep:"none" placeholder:"COLUMN=NAME" help:"Map a column to a sensor name or a role: @time, @device, @sensor (holds sensor names), @value, @unit, @attribute or @skip."`
	TimeFrom  string   `group:"Mapping:" placeholder:"TIME" help:"Skip rows before this time, and accept the other times even if they look implausible."`
	TimeTo    string   `group:"Mapping:" placeholder:"TIME" help:"Skip rows from this time on, and accept the other times even if they look implausible."`
	Quality   []string `group:"Mapping:" sep:"none" placeholder:"COLUMN[=CODES]" help:"Quality column, or none; CODES is opc-da, opc-ua or a list of the good values. Default: detected."`
	NoValue   markers  `group:"Mapping:" placeholder:"MARKER" help:"Numbers or words that mark a missing value, such as -999; write decimals with a point."`
}

// markers is a list flag whose value may begin with a minus sign.
type markers []string

// Decode implements kong.MapperValue.
func (m *markers) Decode(ctx *kong.DecodeContext) error {
	token := ctx.Scan.Pop()
	if token.IsEOL() || token.InferredType() == kong.FlagToken {
		return errors.New("expected a marker such as -999")
	}
	*m = append(*m, strings.Split(fmt.Sprint(token.Value), ",")...)
	return nil
}

// options is the input as package datafile wants it.
func (f *inputFlags) options(sensors []string) (datafile.Options, error) {
	o := datafile.Options{Path: f.File, Stdin: os.Stdin, NoHeader: f.NoHeader, Names: f.Columns, Sensors: sensors, Map: f.Map, Format: datafile.Format{
		Kind: f.Format, Member: f.Member, Sheets: f.Sheet, Records: f.Records, Encoding: f.Encoding, Delimiter: f.Delimiter, Decimal: f.Decimal,
		Device: f.Device, Time: f.Time, TimeUnit: f.TimeUnit, TimeLayout: f.Layout, TimeZone: f.TimeZone, DateOrder: f.DateOrder,
	}}
	o.Quality, o.NoValue = f.Quality, f.NoValue
	for _, t := range []struct {
		flag, text string
		to         *time.Time
	}{{"--time-base", f.Base, &o.TimeBase}, {"--time-from", f.TimeFrom, &o.TimeFrom}, {"--time-to", f.TimeTo, &o.TimeTo}} {
		if t.text == "" {
			continue
		}
		var err error
		if *t.to, err = flagvalue.ParseTime(t.text, time.Now()); err != nil {
			return o, fmt.Errorf("%s: %w", t.flag, err)
		}
	}
	if f.Step != "" {
		d, err := duration.Parse(f.Step)
		if err != nil || d <= 0 {
			return o, fmt.Errorf("invalid --time-step %q: use a positive duration such as 1s or 5m", f.Step)
		}
		o.TimeStep = d
	}
	if f.File != "-" {
		if _, err := os.Stat(f.File); err != nil {
			return o, fmt.Errorf("open input: %w", err)
		}
	}
	if f.FormatFile == "" {
		return o, nil
	}
	return o, f.load(&o)
}

// load takes the format from its file. What differs from one export to the next can be said beside it.
func (f *inputFlags) load(o *datafile.Options) error {
	said := *f
	said.File, said.FormatFile, said.SaveFormat, said.Device, said.TimeZone, said.Member, said.Sheet = "", "", "", "", "", "", nil
	usual := inputFlags{fileFlags: defaultFileFlags}
	if fmt.Sprint(said) != fmt.Sprint(usual) || len(o.Sensors) > 0 {
		return errors.New("--format-file can only be combined with --device, --device-id, --time-zone, --member and --sheet: change other settings in the format file")
	}
	fm, err := datafile.Load(f.FormatFile)
	if err != nil {
		return err
	}
	if f.Device != "" {
		fm.Device, fm.DeviceID = f.Device, ""
	}
	if f.TimeZone != "" {
		fm.TimeZone = f.TimeZone
	}
	if f.Member != "" {
		fm.Member = f.Member
	}
	if len(f.Sheet) > 0 {
		fm.Sheets = slices.Clone(f.Sheet)
	}
	o.Format, o.Complete, o.Fixed = *fm, true, true
	return nil
}

// understood tells how a file is read, and writes it down where that is wanted.
func (f *inputFlags) understood(w *strings.Builder, file *datafile.File) error {
	for _, l := range file.Describe() {
		fmt.Fprintln(w, l)
	}
	if f.SaveFormat == "" {
		return nil
	}
	b, err := file.Format.Encode()
	if err == nil {
		err = os.WriteFile(f.SaveFormat, b, 0o644)
	}
	if err != nil {
		return fmt.Errorf("--save-format: %w", err)
	}
	return nil
}
