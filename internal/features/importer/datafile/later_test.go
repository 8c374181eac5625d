package datafile

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
)

// TestLaterPartOfStandardInputIsNotLostInSilence: only its first MiB tells the form.
func TestLaterPartOfStandardInputIsNotLostInSilence(t *testing.T) {
	const rows, from = 60_000, 55_000
	var csv, ndjson strings.Builder
	csv.WriteString("time,a,door\n")
	for i := range rows {
		door, more := "kein Wert", ""
		if i >= from {
			door, more = "1", `,"door":1,"note":"x","box":{"lid":0.5}`
		}
		fmt.Fprintf(&csv, "%d,%d,%s\n", 1767225600+i, i%7, door)
		fmt.Fprintf(&ndjson, `{"time":"%d","a":%d%s}`+"\n", 1767225600+i, i%7, more)
	}
	for _, c := range []struct {
		name, text string
		values     map[string]int
		bad        int
	}{
		{"csv", csv.String(), map[string]int{"a": rows, "door": rows - from}, 0},
		{"skipped column", strings.Replace(csv.String(), "door", "note", 1), map[string]int{"a": rows}, rows - from},
		{"ndjson", ndjson.String(), map[string]int{"a": rows, "door": rows - from, "box.lid": rows - from}, 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			if len(c.text) < headBytes+1<<17 {
				t.Fatalf("%d bytes are within the beginning", len(c.text))
			}
			o := Options{Path: "-", Stdin: strings.NewReader(c.text)}
			o.DeviceID, o.Time = "d", "time"
			f, err := Open(o)
			if err != nil {
				t.Fatal(err)
			}
			defer f.Close()
			r, err := f.Rows()
			if err != nil {
				t.Fatal(err)
			}
			defer r.Close()
			got, bad := map[string]int{}, 0
			var row Row
			for err = r.Next(&row); err == nil; err = r.Next(&row) {
				for _, v := range row.Values {
					got[v.Sensor]++
				}
				bad += len(row.Bad)
			}
			if !errors.Is(err, io.EOF) || fmt.Sprint(got) != fmt.Sprint(c.values) || bad != c.bad {
				t.Errorf("%v: values %v, %d reported; want %v, %d", err, got, bad, c.values, c.bad)
			}
		})
	}
}
