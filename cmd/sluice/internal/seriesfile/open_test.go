package seriesfile

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/sluice-iot/sluice/internal/features/importer/datafile"
)

func TestDevicesWithInvalidIDsAreNotMerged(t *testing.T) {
	text := "time,device,flow\n"
	for i := range 40 {
		text += fmt.Sprintf("%d,Pump\x7f%d,%d.5\n", 1_767_225_600+3600*i, i%2, i*i)
	}
	if _, err := Open(datafile.Options{Path: "-", Stdin: strings.NewReader(text)}); err == nil || !strings.Contains(err.Error(), `need valid ids: line 21: device "Pump\x7f1"`) {
		t.Errorf("got %v", err)
	}
}

func TestDevicesAreKeptApart(t *testing.T) {
	shared := func(i int) int { return i / 2 }
	own := func(i int) int { return i }
	either := func(a, b string) func(int) string { return func(i int) string { return []string{a, b}[i%2] } }
	for _, c := range []struct {
		column string
		hour   func(row int) int
		cell   func(row int) string
		want   string
	}{
		{"device_id", shared, either("a", "b"), "a b"},
		{"Device", own, either("a", "b"), "a b"},
		{"device_id", own, either("a", "a"), "a"},
		{"device_id", own, either("", ""), "file"},
		{"device", own, either("Pump 7", "Pump 7"), "Pump~207"},
		{"device", own, either("Pump 7", "Pump 8"), "Pump~207 Pump~208"},
		{"engine_id", own, either("1", "2"), "1 2"},
		{"unit", func(i int) int { return i % 20 }, func(i int) string { return fmt.Sprint(1 + i/20) }, "1 2"},
		{"room", shared, either("north", "south"), "north south"},
		{"id", shared, either("7", "8"), "7 8"},
		{"id", shared, func(i int) string { return fmt.Sprint(i) }, "file"},
		{"pump", own, either("0", "1"), "file"},
		{"batch_id", own, either("1", "2"), "file"},
	} {
		text := "time," + c.column + ",flow,amps\n"
		for i := range 40 {
			text += fmt.Sprintf("%d,%s,%d.5,%[3]d.25\n", 1_767_225_600+3600*c.hour(i), c.cell(i), i*i)
		}
		f, err := Open(datafile.Options{Path: "-", Stdin: strings.NewReader(text)})
		if err != nil {
			t.Fatal(err)
		}
		devices := map[string]bool{}
		anyRow(f, func(row *datafile.Row) (bool, bool) {
			if usable(row) {
				devices[strings.Clone(row.Device)] = true
			}
			return false, false
		})
		f.Close()
		if got := strings.Join(slices.Sorted(maps.Keys(devices)), " "); got != c.want {
			t.Errorf("devices are %q, want %q, for\n%.100s", got, c.want, text)
		}
	}
}
