package datafile

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/goccy/go-yaml"
)

var update = flag.Bool("update", false, "write what is read to testdata/exports.txt, to be looked through")

// TestExports reads the files of testdata/exports.txt, which imitate what people have, as an import does. Behind each
// stands what is understood, and the rows.
func TestExports(t *testing.T) {
	b, err := os.ReadFile("testdata/exports.txt")
	if err != nil {
		t.Fatal(err)
	}
	intro, rest, _ := strings.Cut(string(b), "\n=== ")
	var out strings.Builder
	out.WriteString(intro)
	for c := range strings.SplitSeq(rest, "\n=== ") {
		head, body, _ := strings.Cut(c, "\n")
		text, want, _ := strings.Cut(body, "\n--- read as\n")
		name, flags, _ := strings.Cut(head, " | ")
		t.Run(name, func(t *testing.T) {
			got := exported(t, flags, text+"\n")
			if !*update && got != strings.TrimRight(want, "\n") {
				t.Errorf("got\n%s\nwant\n%s", got, want)
			}
			fmt.Fprintf(&out, "\n=== %s\n%s\n--- read as\n%s\n", head, text, got)
		})
	}
	if *update {
		if err := os.WriteFile("testdata/exports.txt", []byte(out.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

func exported(t *testing.T, flags, text string) string {
	t.Helper()
	o := Options{Path: "-", Stdin: strings.NewReader(text)}
	o.DeviceID = "d"
	for f := range strings.FieldsSeq(flags) {
		key, value, _ := strings.Cut(f, "=")
		switch key {
		case "device":
			o.Device, o.DeviceID = value, ""
		case "no-device":
			o.DeviceID = ""
		case "time-zone":
			o.TimeZone = value
		case "date-order":
			o.DateOrder = value
		case "decimal":
			o.Decimal = value
		case "time":
			o.Time = value
		case "sensors":
			o.Sensors = strings.Split(value, ",")
		case "quality":
			o.Quality = append(o.Quality, value)
		case "no-value":
			o.NoValue = append(o.NoValue, value)
		case "time-unit":
			o.TimeUnit = value
		case "time-from":
			o.TimeFrom, _ = time.Parse(time.DateOnly, value)
		case "detect":
			o.Judge = true
		case "map":
			o.Map = append(o.Map, value)
		default:
			t.Fatalf("%s is no flag", f)
		}
	}
	f, err := Open(o)
	if err != nil {
		return "error: " + err.Error()
	}
	defer f.Close()
	out := strings.Join(f.Describe(), "\n") + "\n"
	// The rows are read through a format file, which must preserve every decision.
	saved, err := f.Format.Encode()
	o.Stdin, o.Format, o.Complete, o.Fixed = strings.NewReader(text), Format{}, true, true
	if err := errors.Join(err, yaml.Unmarshal(saved, &o.Format)); err != nil {
		t.Fatal(err)
	}
	if f, err = Open(o); err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	rows, err := f.Rows()
	if err != nil {
		return out + "error: " + err.Error()
	}
	defer rows.Close()
	var row Row
	for rows.Next(&row) == nil {
		if row.Blank {
			continue
		}
		out += fmt.Sprintf("%d", row.Line)
		if row.Err == nil {
			out += " " + row.Device + time.UnixMicro(row.Time).UTC().Format(" 2006-01-02T15:04:05.999999")
		} else {
			out += " " + row.Err.Error()
		}
		for _, v := range row.Values {
			out += fmt.Sprintf(" %s=%s", v.Sensor, v.Text)
		}
		for _, v := range row.Marked {
			out += strings.TrimSuffix(fmt.Sprintf(" %s=%s!%s", v.Sensor, v.Text, v.Status), "!")
		}
		for _, v := range row.Attributes {
			out += fmt.Sprintf(" @%s=%s", v.Sensor, v.Text)
		}
		for _, b := range row.Bad {
			out += " (" + b + ")"
		}
		out += "\n"
	}
	return strings.TrimRight(out, "\n")
}
