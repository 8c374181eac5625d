package main

import (
	"fmt"
	"math"
	"path/filepath"
	"strings"
	"testing"
)

// pumpsFile has 300 rows of two devices. blank says whether a row of p1 lacks its amps.
func pumpsFile(t *testing.T, blank func(row int) bool) string {
	var b strings.Builder
	b.WriteString("time,device_id,flow,amps,setpoint\n")
	for i := range 300 {
		for d := range 2 {
			amps := fmt.Sprintf("%.3f", 5+math.Sin(float64(i*i+d)))
			if d == 1 && blank(i) {
				amps = ""
			}
			fmt.Fprintf(&b, "%d,p%d,%.3f,%s,60\n", 1_767_225_600+3600*i, d, 50+math.Sin(float64(i*i*i+d)), amps)
		}
	}
	return temp(t, "pumps.csv", b.String())
}

func TestTrainingOnAFileSaysWhatItLacks(t *testing.T) {
	model := filepath.Join(t.TempDir(), "pumps.model")
	train := func(blank func(int) bool, texts ...string) {
		t.Helper()
		wantOutput(t, "model train pumps -o "+model+" "+pumpsFile(t, blank), 0, texts...)
	}
	train(func(i int) bool { return i%10 > 0 }, "600 rows of 2 devices", "never change in the period", "alert: setpoint", "!silent", "!begins")
	train(func(i int) bool { return i < 100 }, "500 rows", `p1: sensor "amps" begins at 2026-01-05T04:00:00Z, so the 100 earlier rows of 300 are skipped`)
	train(func(i int) bool { return i > 200 }, `p1: sensor "amps" is silent after 2026-01-09T08:00:00Z, so 99 rows of 300 repeat its value`)
	healthy := pumpsFile(t, func(int) bool { return false })
	wantOutput(t, "model train pumps -o "+model+" "+healthy, 0)
	wantOutput(t, "model try "+model+" --device p1 "+pumpsFile(t, func(i int) bool { return i > 200 }), 0, "rows: 300", "anomalies: 1")
	wantOutput(t, "forecast --sensor flow "+healthy, 0, "p0 flow: gauge", "p1 flow: gauge")
}
