package main

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
)

func TestDetectFindsWhatSticksOut(t *testing.T) {
	var b strings.Builder
	b.WriteString("time,value,label\n")
	at := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	for i := range 3000 {
		v := 20 + float64((i*7919)%100)/100
		if i >= 2500 && i < 2510 {
			v = 80
		}
		fmt.Fprintf(&b, "%s,%.2f,x\n", at.Add(time.Duration(i)*time.Minute).Format(time.RFC3339), v)
	}
	b.WriteString("broken,1,x\n")
	stdout, stderr, code := sluice(t, b.String(), "detect", "-")
	if code != 0 || !strings.Contains(stderr, "line 3002: column time") {
		t.Fatalf("exit code %d: %s", code, stderr)
	}
	if !strings.HasPrefix(stdout, "3,000 readings of 1 series, ") || !strings.Contains(stdout, "2026-01-02T17:40:00.000000Z") {
		t.Errorf("the jump at 17:40 is not found:\n%s", stdout)
	}
	stdout, _, code = sluice(t, b.String(), "detect", "-", "--json", "--alerts")
	if code != 0 || !strings.Contains(stdout, `"device_id":"file","sensor":"value","opened":"2026-01-02T17:40:00.000000Z"`) {
		t.Errorf("exit code %d: %s", code, stdout)
	}
	stdout, _, code = sluice(t, b.String(), "detect", "-", "--json")
	lines := strings.Split(strings.TrimSuffix(stdout, "\n"), "\n")
	if code != 0 || len(lines) != 3001 || !strings.Contains(lines[3000], `"line":3002,"time":null`) || !strings.Contains(lines[3000], `"error":"column time`) {
		t.Errorf("exit code %d, %d lines, the last is %s", code, len(lines), lines[len(lines)-1])
	}
	if opens := lines[2500]; !strings.Contains(opens, `"time":"2026-01-02T17:40:00.000000Z"`) || !strings.Contains(opens, `"grade":"warning","alert":true,"open":true,"event":"opened"`) {
		t.Errorf("the row of the jump is %s", opens)
	}
	stdout, _, code = sluice(t, b.String(), "detect", "-", "--scores")
	if lines := strings.Count(stdout, "\n"); code != 0 || lines != 3001 || !strings.HasPrefix(stdout, "time,device,sensor,value,score\n2026-01-01T00:00:00.000000Z,file,value,20,0\n") {
		t.Errorf("exit code %d, %d lines:\n%s", code, lines, stdout[:min(200, len(stdout))])
	}
	if _, stderr, code := sluice(t, "time,v\nx,1\n", "detect", "-"); code != 1 || !strings.Contains(stderr, "no usable readings") {
		t.Errorf("exit code %d: %s", code, stderr)
	}
}

// A jump may come at any moment, also while the detector still learns. Each device
// has its own.
func TestDetectSurvivesAJumpAnywhere(t *testing.T) {
	var b strings.Builder
	b.WriteString("time,device,v\n")
	at := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	for i := range 250 {
		for jump := range 250 {
			v := i % 5
			if i == jump {
				v = 1000
			}
			fmt.Fprintf(&b, "%s,d%d,%d\n", at.Add(time.Duration(i)*time.Minute).Format(time.RFC3339), jump, v)
		}
	}
	stdout, stderr, code := sluice(t, b.String(), "detect", "-", "--device", "device")
	if code != 0 || !strings.HasPrefix(stdout, "62,500 readings of 250 series, ") {
		t.Errorf("exit code %d: %.300s%.100s", code, stderr, stdout)
	}
}

// The rows of a file with several sensors name the one that broke and its
// share; what is out of order is printed where it stands.
func TestDetectOfSeveralSensors(t *testing.T) {
	var b strings.Builder
	b.WriteString("ts,a,b,c,is_anomaly\n")
	for i := range 2000 {
		at := 1767225600 + 60*i
		if i == 100 || i == 101 { // swapped
			at = 1767225600 + 60*(201-i)
		}
		c := 5 + float64((i*104729)%100)/100
		if i >= 1800 && i < 1805 {
			c = 40
		}
		fmt.Fprintf(&b, "%d,%.2f,%.2f,%.2f,0\n", at, 20+float64((i*7919)%100)/100, 30+float64((i*6101)%100)/100, c)
	}
	plot := filepath.Join(t.TempDir(), "p.svg")
	stdout, stderr, code := sluice(t, b.String(), "detect", "-", "--json", "--plot", plot)
	lines := strings.Split(strings.TrimSuffix(stdout, "\n"), "\n")
	if code != 0 || len(lines) != 2000 || !strings.Contains(stderr, "1 lines are out of order") {
		t.Fatalf("exit code %d, %d lines: %s", code, len(lines), stderr)
	}
	var row struct {
		Line    int
		Alert   bool
		Sensor  string
		Sensors map[string]struct{ Share float64 }
	}
	if err := json.Unmarshal([]byte(lines[1800]), &row); err != nil {
		t.Fatal(err)
	}
	if !row.Alert || row.Line != 1802 || row.Sensor != "c" || len(row.Sensors) != 3 || row.Sensors["c"].Share < 0.8 {
		t.Errorf("%+v", row)
	}
	if svg, err := os.ReadFile(plot); err != nil || !strings.HasPrefix(string(svg), "<svg") {
		t.Errorf("plot: %v, %.40s", err, svg)
	}
	if _, stderr, code := sluice(t, b.String(), "detect", "-", "--plot", "p.gif"); code != 1 || !strings.Contains(stderr, "only .svg and .png") {
		t.Errorf("exit code %d: %s", code, stderr)
	}
}

// What a column cannot measure is an anomaly from its first value on, warm-up or
// not, with the range as its band.
func TestDetectKnowsPhysicalRanges(t *testing.T) {
	var b strings.Builder
	b.WriteString("time,\"a, =b\",c\n")
	for i := range 60 {
		v := 20.0
		if i == 5 || i == 6 {
			v = 3276.7
		}
		fmt.Fprintf(&b, "2026-01-01T00:%02d:00Z,%g,7\n", i, v)
	}
	stdout, stderr, code := sluice(t, b.String(), "detect", "-", "--range", "a, =b=-40:125", "--range=c=0:10", "--json", "--alerts")
	var a v1.Anomaly
	if err := json.Unmarshal([]byte(stdout), &a); err != nil || code != 0 {
		t.Fatalf("exit code %d, %q, %s", code, stdout, stderr)
	}
	if a.Sensor != "a, =b" || a.Cause != "out of physical range" || a.Severity != 100 || a.Value != 3276.7 || a.Low != -40 || a.High != 125 || a.Closed == nil {
		t.Errorf("anomaly %+v", a)
	}
	stdout, _, _ = sluice(t, b.String(), "detect", "-", "--range", "a, =b=-40:125", "--json")
	if lines := strings.Split(stdout, "\n"); !strings.Contains(lines[5], `"severity":100,"grade":"critical","alert":true`) || !strings.Contains(lines[5], `"low":-40,"high":125,"cause":"out of physical range"`) ||
		strings.Contains(lines[10], `"low":-40`) {
		t.Errorf("rows %s\n%s", lines[5], lines[10])
	}
	if stdout, _, _ = sluice(t, b.String(), "detect", "-"); !strings.Contains(stdout, ", 0 anomalies") {
		t.Errorf("without a range: %s", stdout)
	}
}

// Every bad file is refused with its reason, or read as documented.
func TestDetectOfBadFiles(t *testing.T) {
	rows := func(format string, n int) string {
		var b strings.Builder
		for i := range n {
			fmt.Fprintf(&b, format, i, i)
		}
		return b.String()
	}
	for name, c := range map[string]struct {
		in, stdout, stderr string
		code               int
	}{
		"empty":              {"", "", "standard input is empty", 1},
		"header only":        {"time,v\n", "", "no data after its header", 1},
		"no time column":     {"a,b\n1,2\n2,3\n", "4 readings of 2 series", "no time column found, assuming one line per minute: specify the column with --time", 0},
		"text alone":         {"time,v\n" + rows("2026-01-01T00:%02d:00Z,x%d\n", 5), "", "no numeric columns found: select columns with --sensors (--value for detect); the columns are time, v", 1},
		"text in a cell":     {"time,v\n" + rows("2026-01-01T00:%02d:00Z,%d\n", 5) + "2026-01-01T00:07:00Z,oops\n", "5 readings", "line 7: column v: \"oops\" is not a number", 0},
		"unsorted":           {"time,v\n2026-01-01T00:09:00Z,1\n" + rows("2026-01-01T00:%02d:00Z,%d\n", 5), "6 readings", "5 lines are out of order, starting at line 3", 0},
		"no numbers":         {"time,v\n2026-01-01T00:09:00Z,1\n2026-01-01T00:10:00Z,NaN\n2026-01-01T00:11:00Z,-inf\n2026-01-01T00:12:00Z,\n", "1 readings", "", 0},
		"too large":          {"time,v\n2026-01-01T00:09:00Z,1e400\n2026-01-01T00:10:00Z,1\n", "1 readings", "line 2: column v: \"1e400\" is beyond the range", 0},
		"BOM, CRLF, quotes":  {"\xef\xbb\xbf\"time\";\"v\"\r\n\"2026-01-01 00:09:00\";\"1,5\"\r\n", "1 readings", "", 0},
		"equal times":        {"time,v\n" + strings.Repeat("2026-01-01T00:09:00Z,1\n", 9), "9 readings", "", 0},
		"epoch milliseconds": {"time,v\n1767225600000,1\n1767225660000,1\n", "2 readings", "", 0},
		"a huge line":        {"time,v\n2026-01-01T00:09:00Z,1\n2026-01-01T00:09:00Z," + strings.Repeat("9", 1<<20) + "\n", "1 readings", "line 3: line is longer than 524288 bytes", 0},
		"fields":             {"time,v\n2026-01-01T00:09:00Z,1\n2026-01-01T00:09:00Z,1,2\n,3\n", "1 readings", "line 3: 3 fields, expected 2\nline 4: column time: time is empty", 0},
		"a short file":       {"time,v\n2026-01-01T00:09:00Z,1\n", "1 readings of 1 series, 0 anomalies\nNo row was scored: a device's first 200 messages", "", 0},
		"a label":            {"time,v,label\n2026-01-01T00:09:00Z,1,0\n", "1 readings", "treated as labels and not scored: label", 0},
		"several devices":    {"time,device_id,v\n2026-01-01T00:09:00Z,a,0\n2026-01-01T00:09:00Z,b,0\n", "2 readings", "use --device device_id to separate them", 0},
		"several runs":       {"t,v\n0,1\n1,5\n2,4\n0,3\n1,7\n2,1\n", "6 readings", "timestamps restart: reading the file as 2 consecutive runs", 0},
		"quotes over lines":  {"time,v\n2026-01-01T00:09:00Z,\"1\n2\"\n2026-01-01T00:10:00Z,1\n", "1 readings", `line 2: column v: "1\n2" is not a number`, 0},
	} {
		t.Run(name, func(t *testing.T) {
			stdout, stderr, code := sluice(t, c.in, "detect", "-")
			if code != c.code || !strings.HasPrefix(stdout, c.stdout) || !strings.Contains(stderr, c.stderr) || c.stderr == "" && stderr != "" {
				t.Errorf("exit code %d\n%s%s\nwant %d, %q, %q", code, stdout, stderr, c.code, c.stdout, c.stderr)
			}
		})
	}
}
