package datafile

import (
	"fmt"
	"strings"
	"time"
)

// Describe says in a few lines how the input is read, what is stored under which name, and what is left out.
func (f *File) Describe() []string {
	fm := &f.Format
	if fm.Kind == KindMessages {
		return append([]string{"read as messages in the telemetry payload format"}, f.Notes...)
	}
	out := []string{"read as " + f.form()}
	if t := f.times(); t != "" {
		out = append(out, "time: "+t)
	}
	device := "column " + fm.Device
	if strings.ContainsAny(fm.Device, "{}") {
		device = fm.Device
	}
	if fm.DeviceID != "" {
		device = fm.DeviceID
	}
	out = append(out, "device: "+device, f.sensors())
	var skipped []string
	for _, c := range fm.Columns {
		if c.Is == IsSkip && c.Name != "" && c.Why != "" && c.Why != "empty" {
			skipped = append(skipped, fmt.Sprintf("%s (%s)", shown(c.Name), c.Why))
		}
	}
	if len(skipped) > 0 {
		out = append(out, "skipped: "+listed(skipped))
	}
	for _, l := range f.LeftOut {
		if strings.HasPrefix(l, "sheet ") {
			out = append(out, "skipped: "+l)
		}
	}
	return append(out, f.Notes...)
}

func (f *File) form() string {
	fm := &f.Format
	var parts []string
	switch fm.Kind {
	case KindWorkbook:
		parts = append(parts, "Excel workbook, sheet "+listed(fm.Sheets))
	case KindJSON:
		parts = append(parts, "JSON")
		if fm.Records != "" && fm.Records != "[]" {
			parts = append(parts, "records in "+fm.Records)
		}
	case KindNDJSON:
		parts = append(parts, "JSON, one object per line")
	default:
		name := map[string]string{"tab": "tabs", "space": "whitespace"}[fm.Delimiter]
		if name == "" {
			name = fm.Delimiter
		}
		parts = append(parts, "CSV with "+name+" between fields")
		if fm.Influx {
			parts[0] = "InfluxDB annotated CSV"
		}
	}
	if fm.Encoding != "" {
		parts = append(parts, fm.Encoding)
	}
	if fm.Decimal == "," {
		parts = append(parts, "decimal comma")
	}
	if fm.Thousands != "" {
		parts = append(parts, fm.Thousands+" as thousands separator")
	}
	if fm.Header == 0 && fm.Kind == KindCSV {
		parts = append(parts, "no header")
	}
	return strings.Join(parts, ", ")
}

func (f *File) times() string {
	fm := &f.Format
	if fm.Time == NoTime || fm.Time == "" {
		return "none in the file"
	}
	parts := []string{fm.Time}
	switch fm.TimeUnit {
	case unitExcel, unitExcelUS:
		parts = append(parts, "spreadsheet dates")
	}
	switch fm.DateOrder {
	case orderDMY:
		parts = append(parts, "day first")
	case orderMDY:
		parts = append(parts, "month first")
	case orderYMD:
		parts = append(parts, "year first")
	}
	if fm.TimeZone != "" {
		parts = append(parts, "in "+fm.TimeZone+" unless a zone is given")
	}
	if f.zoneless {
		parts = append(parts, "assuming UTC (--time-zone)")
	}
	if f.to > 0 {
		at := func(us int64) string { return time.UnixMicro(us).UTC().Format("2006-01-02T15:04:05Z") }
		parts = append(parts, at(f.from)+" to "+at(f.to))
	}
	return strings.Join(parts, ", ")
}

func (f *File) sensors() string {
	var names, values []string
	by := ""
	for _, c := range f.Format.Columns {
		switch {
		case c.Is == IsSensor:
			by = c.Name
		case c.Is == IsValue:
			values = append(values, c.Name)
		case isSensor(c.Is):
			n := shown(c.Is)
			if c.Unit != "" {
				n += " in " + c.Unit
			}
			names = append(names, n)
		}
	}
	if by != "" {
		return fmt.Sprintf("sensors: named by column %s, with the value in %s", shown(by), listed(values))
	}
	return "sensors: " + listed(names)
}
