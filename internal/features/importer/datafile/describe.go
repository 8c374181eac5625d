package datafile

import (
	"cmp"
	"fmt"
	"strings"
)

// Describe says in a few lines how the input is read, what is stored under which name, and what is left out.
func (f *File) Describe() []string {
	fm := &f.Format
	if fm.Kind == KindMessages {
		return append([]string{"read as messages in the telemetry payload format"}, f.Notes...)
	}
	if fm.Topics {
		return append([]string{"read as recorded MQTT messages", "time: " + f.span(), "devices and sensors: by the installed mappings"}, f.Notes...)
	}
	if fm.Kind == KindLineProtocol {
		device := cmp.Or(fm.DeviceID, "tag "+cmp.Or(fm.Device, "device_id, host or similar"))
		return append([]string{"read as InfluxDB line protocol", "time: " + cmp.Or(f.span(), "none in the file"), "device: " + device}, f.Notes...)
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
	out = append(out, f.roles()...)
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
	case KindParquet:
		parts = append(parts, "Parquet")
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
	order := fm.DateOrder
	if f.dayFirst {
		order = orderDMY
	}
	switch order {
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
	if f.timed {
		parts = append(parts, f.span())
	}
	return strings.Join(parts, ", ")
}

// span returns the earliest and the latest time, or "".
func (f *File) span() string {
	if !f.timed {
		return ""
	}
	span := timeText(f.from) + " to " + timeText(f.to)
	if f.partial() {
		span += " at the start of the input"
	}
	return span
}

// roles lists the columns that are used but are not sensors.
func (f *File) roles() (lines []string) {
	for _, role := range [][2]string{{IsAlternative, "further values"}, {IsUnit, "units or hemispheres"}, {IsAttribute, "attributes"}} {
		var names []string
		for _, c := range f.Format.Columns {
			if c.Is == role[0] {
				names = append(names, c.Name)
			}
		}
		if len(names) > 0 {
			lines = append(lines, role[1]+": "+listed(names))
		}
	}
	return lines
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
			if c.States {
				n += " (text states)"
			}
			if c.Time != "" {
				n += " at " + shown(c.Time)
			}
			names = append(names, n)
		}
	}
	if by != "" {
		return fmt.Sprintf("sensors: named by column %s, with the value in %s", shown(by), listed(values))
	}
	return "sensors: " + listed(names)
}
