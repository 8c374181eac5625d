package main

import (
	"encoding/json"
	"fmt"
	"math"
	"strings"
	"testing"

	v1 "github.com/sluice-iot/sluice/api/v1"
)

func TestForecastOfTelemetryMessages(t *testing.T) {
	var b strings.Builder
	for i := range 100 {
		fmt.Fprintf(&b, `{"device_id":"d%d","ts":%d,"sensors":{"level":%d}}`+"\n", i%2, 1_767_225_600+3600*(i/2), 500-3*i)
	}
	wantOutput(t, "forecast --below 0 "+temp(t, "messages.ndjson", b.String()), 0, "d0 level falls to 0 in 34h", "d1 level falls to 0")
}

func TestForecastOfALongFile(t *testing.T) {
	var b strings.Builder
	b.WriteString("series,time,value\n")
	for i := 199; i >= 0; i-- { // newest first
		fmt.Fprintf(&b, "day,%d,%d\ntank,%[1]d,%[3]g\n", 1_767_225_600+3600*i, 20-i%24*(24-i%24)/4, 100-float64(i%120)/2)
	}
	b.WriteString("new,1767225600,1\nday,never,1\n")
	file := temp(t, "long.csv", b.String())
	stdout, stderr, code := sluice(t, b.String(), "forecast", "-", "--horizon", "48h", "--json")
	lines := strings.Split(strings.TrimSpace(stdout), "\n")
	if code != 0 || len(lines) != 3 || !strings.Contains(lines[2], `"error":"too little history`) || !strings.Contains(stderr, "line 403") || !strings.Contains(stderr, "new: too little") {
		t.Fatalf("exit code %d:\n%.2000s%s", code, stdout, stderr)
	}
	var day v1.Forecast
	if err := json.Unmarshal([]byte(lines[0]), &day); err != nil || day.Sensor != "day" || len(day.Points) != 48 {
		t.Fatalf("%v: %s", err, lines[0])
	}
	for h, p := range day.Points {
		if i := 200 + h; p.Time != v1.Time(1_767_225_600+3600*i)*1e6 || math.Abs(float64(p.Value)-float64(20-i%24*(24-i%24)/4)) > 1e-9 {
			t.Fatalf("point %d is %+v", h, p)
		}
	}
	wantOutput(t, "forecast "+file+" --sensor tank --below 0", 0, "tank falls to 0 in 5d1h", "assuming no further refill")
	wantOutput(t, "forecast "+file+" --sensor day --below -20", 0, "is not expected to fall to -20")
	wantOutput(t, "forecast "+file+" --sensor day --horizon 2h", 0, "LOW 80", "2026-01-09T09:00:00")
	wantOutput(t, "forecast "+file+" --sensor day --horizon 7d", 1, "needs 14d", "allows a horizon of 4d4h")
	wantOutput(t, "forecast "+file+" --sensor tnak", 1, `the closest name is "tank"`)
	wantOutput(t, "forecast "+temp(t, "twice.csv", "time,v\n1767225600,1\n1767225600,2\n"), 1, "same time and different values are averaged (1 found)")
	wantOutput(t, "forecast missing.csv", 1, "no such file")
	wantOutput(t, "forecast pump-7 --time stamp", 1, "do not apply to a device")
}
