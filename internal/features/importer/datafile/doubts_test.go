package datafile

import (
	"fmt"
	"strings"
	"testing"
)

func TestAmbiguousFilesStopAndNameTheFlag(t *testing.T) {
	rows := func(header, format string, values ...any) string {
		text := header + "\n"
		for i, v := range values {
			text += fmt.Sprintf(format+"\n", v, i)
		}
		return text
	}
	for _, c := range []struct {
		text    string
		options Options
		want    string // in the error, or else in the description
	}{
		{rows("time,t", "2026-10-25 %s,%d.5", "01:30", "02:00", "02:30", "02:00", "02:30", "03:00"), Options{DeviceID: "d"}, "occurs twice"},
		{rows("time,t", "2026-11-01 %s,%d.5", "00:00", "01:00", "01:00", "02:00", "03:00"), Options{DeviceID: "d"}, "--time-zone"},
		{rows("time,t", "2026-10-25 %s,%d.5", "02:00", "02:30", "02:00", "02:30"), Options{DeviceID: "d", TimeZone: "UTC"}, "sensors: t"},
		{rows("time,t", "2026-10-20 %s,%d.5", "11:00", "11:30", "12:00", "12:30", "01:00", "01:30"), Options{DeviceID: "d"}, "neither AM nor PM"},
		{rows("time,t", "26.03.14 %s,%d.5", "10:00", "11:00", "13:00"), Options{DeviceID: "d"}, "--date-order ymd"},
		{rows("time,t", "03.04.26 %s,%d.5", "10:00", "11:00", "13:00"), Options{DeviceID: "d"}, "day first"},
		{rows("time,t", "03.04.2026 %s,%d.5", "10:00", "11:00", "13:00"), Options{DeviceID: "d"}, "day first"},
		{rows("time;kwh", "2026-01-01 %s;12.34%d", "10:00", "11:00", "13:00"), Options{DeviceID: "d"}, "--decimal"},
		{rows("time,id,t", "2026-01-01 %s,5e0c000%d-7b1d-4c52-9a37-02d4f6e81c90,1.5", "10:00", "11:00"), Options{}, "key of a record"},
		{rows("time,device,t", "2026-01-01 %s,8.61234E+14,%d.5", "10:00", "11:00"), Options{}, "spreadsheet"},
		{"time,t\n2026-01-01 10:00,1.5\n2026-01-01 11:00,-999\n2026-01-01 13:00,2.5\n", Options{DeviceID: "d"}, "--no-value=none"},
		{"time,t,room\n2026-01-01 10:00,1.5,\n2026-01-01 11:00,2.5,K\xfcche\n", Options{DeviceID: "d"}, "line 3 is not UTF-8"},
		{"time,\xd2\xe5\xec\xef\n2026-01-01 10:00,1.5\n", Options{DeviceID: "d", Encoding: "windows-1251"}, "sensors: Темп"},
	} {
		c.options.Path, c.options.Stdin = "-", strings.NewReader(c.text)
		f, err := Open(c.options)
		got := fmt.Sprint(err)
		if err == nil {
			got = strings.Join(f.Describe(), "\n")
			f.Close()
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("%q gives %q, want %q", c.text, got, c.want)
		}
	}
}
