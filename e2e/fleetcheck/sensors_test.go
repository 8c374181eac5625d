package fleetcheck

import (
	"bytes"
	"cmp"
	"encoding/csv"
	"fmt"
	"io"
	"math"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	"github.com/sluice-iot/sluice/bench/reference"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

// meteredFleet is a cluster with the devices of reference.Metered.
type meteredFleet struct {
	*cluster
	t      *testing.T
	start  int64
	totals map[string]map[string]float64 // by sensor and device
	warm   []string
}

func TestDeclaredSensorsGiveTheTrueTotalsAndAlerts(t *testing.T) {
	testenv.Long(t)
	testenv.Extended(t)
	for store := range strings.FieldsSeq(cmp.Or(os.Getenv("FLEET_STORE"), "embedded postgres")) {
		t.Run(store, func(t *testing.T) {
			t.Parallel()
			f := &meteredFleet{t: t, start: time.Now().AddDate(-1, 0, 0).Truncate(24 * time.Hour).Unix(), totals: map[string]map[string]float64{}}
			f.cluster = startCluster(t, store, "SLUICE_STORE_RETENTION_DELAY=1s")
			f.declare("cold", fmt.Sprintf("error_codes: [%d]", reference.ColdErrorCode))
			f.sh("sluice rule set warm 'cold > %d'", reference.ColdLimit)
			f.loadMetered(setting(t, "DEVICES", 140))
			f.checkTotals("undeclared")
			f.checkSuggestions()
			for _, kind := range reference.SensorTypes {
				f.declare(kind.Sensor, kind.Declaration)
			}
			f.checkTotals("declared")
			f.checkAlerts()
			f.checkRows()
			f.expire()
			f.checkTotals("expired")
			f.checkAlerts()
		})
	}
}

func (f *meteredFleet) sh(format string, args ...any) output {
	f.t.Helper()
	out, err := f.shell(f.t.Context(), fmt.Sprintf(format, args...))
	must(f.t, err)
	return out
}

func (f *meteredFleet) declare(sensor, fields string) {
	f.sh("echo '{kind: sensor, name: %s, spec: {sensor: %[1]s, %s}}' | sluice apply -f -", sensor, fields)
}

func (f *meteredFleet) loadMetered(devices int) {
	var body []byte
	for i := range 2000 { // one device invents sensors
		body = fmt.Appendf(body, `{"device_id":"inventor","timestamp":%d,"sensors":{"x%d":1,"y%[2]d":null}}`+"\n", f.start+int64(i), i)
	}
	for i := range devices {
		d := reference.Metered(i, f.start)
		if f.totals[d.Sensor] == nil {
			f.totals[d.Sensor] = map[string]float64{}
		}
		f.totals[d.Sensor][d.ID] = d.Total
		for _, room := range d.WarmRooms {
			f.warm = append(f.warm, d.ID+" "+room)
		}
		body = append(body, d.Messages...)
		if i%500 == 499 || i == devices-1 {
			f.until("the messages are accepted", func() bool { return f.post(body) })
			body = body[:0]
		}
	}
}

func (f *meteredFleet) post(body []byte) bool {
	request, err := http.NewRequestWithContext(f.t.Context(), http.MethodPost, f.Nodes()[0].URL()+"/api/v1/telemetry", bytes.NewReader(body))
	must(f.t, err)
	response, err := http.DefaultClient.Do(request)
	must(f.t, err)
	defer response.Body.Close()
	_, err = io.Copy(io.Discard, response.Body)
	return err == nil && response.StatusCode == http.StatusOK
}

func (f *meteredFleet) until(goal string, done func() bool) {
	f.t.Helper()
	patience := timeout * time.Duration(1+len(f.totals["kw"])/2000)
	for began := time.Now(); !done(); time.Sleep(200*time.Millisecond + time.Since(began)/10) {
		if time.Since(began) > patience {
			f.t.Fatalf("timed out until %s", goal)
		}
	}
}

// query returns the last column by the first, and the warnings.
func (f *meteredFleet) query(kind *reference.SensorType, selection string) (map[string]float64, string) {
	end := f.start + reference.MeteredSteps*reference.MeteredStep
	out := f.sh("sluice query %s --sensor %s --agg %s --from %d --to %d --step all --limit 0 --format csv", selection, kind.Sensor, kind.Aggregate, f.start, end)
	rows, err := csv.NewReader(strings.NewReader(out.text)).ReadAll()
	must(f.t, err)
	totals := map[string]float64{}
	for _, row := range rows[1:] {
		totals[row[0]], err = strconv.ParseFloat(row[len(row)-1], 64)
		must(f.t, err)
	}
	return totals, out.stderr
}

func (f *meteredFleet) checkTotals(phase string) {
	for _, kind := range reference.SensorTypes {
		began := time.Now()
		byPhase, warnings := f.query(&kind, "--by phase")
		took := time.Since(began)
		byDevice, _ := f.query(&kind, `--where 'id like "metered-*"'`)
		truth, wrong := 0.0, 0
		for id, want := range f.totals[kind.Sensor] {
			truth += want
			if math.Abs(byDevice[id]-want) > 1e-6 {
				wrong++
			}
		}
		got := byPhase[""] + byPhase["a"]
		f.t.Logf("%-10s %-8s %12.1f for %12.1f, %d devices differ, %.1f s", phase, kind.Sensor, got, truth, wrong, took.Seconds())
		switch right := wrong == 0 && math.Abs(got-truth) < 1e-3; {
		case phase == "undeclared" && (right || strings.Contains(warnings, "device metered-")):
		case !right || warnings != "":
			f.t.Errorf("%s %s: want the true totals without warnings: %s", phase, kind.Sensor, warnings)
		}
	}
}

func (f *meteredFleet) checkAlerts() {
	var found []string
	for a, err := range f.api.Alerts(f.t.Context(), client.AlertQuery{Rule: "warm"}) {
		must(f.t, err)
		found = append(found, a.DeviceID+" "+a.Sensor)
	}
	must(f.t, sameList(slices.Sorted(slices.Values(found)), f.warm))
}

func (f *meteredFleet) expects(script string, parts ...string) {
	f.t.Helper()
	text := f.sh("%s", script).text
	for _, part := range parts {
		if !strings.Contains(text, part) {
			f.t.Errorf("%s lacks %q:\n%.2000s", script, part, text)
		}
	}
}

func (f *meteredFleet) checkSuggestions() {
	f.expects("sluice sensor list mode", "state (assumed)")
	f.expects("sluice sensor suggest lifetime", `"lifetime_counter"`, `"interval": "5m"`)
	f.expects("sluice sensor suggest today", `"resetting_counter"`, "5 resets")
	f.expects("sluice sensor suggest rain", `"measurement"`, "-999 occurs 5 times")
	f.expects("sluice sensor suggest kw mode | sluice apply -f -", "2 changed")
}

func (f *meteredFleet) checkRows() {
	f.expects("sluice export --sensor spare --include text,bad | wc -l | tr -d ' ' | grep -x 1")
	f.expects("sluice export metered-000000 --sensor cold", "cold{room=0}", "cold{room=1}")
	f.expects(fmt.Sprintf(`sluice promql 'max(max_over_time(cold[3h])) == %d' --at %d --format csv`, reference.ColdLimit+1, f.start+7200), ",9\n")
}

func (f *meteredFleet) expire() {
	f.until("all messages are stored", func() bool {
		ledger, err := f.api.Ledger(f.t.Context())
		return err == nil && ledger.Totals.Pending == 0
	})
	began := time.Now()
	f.sh("sluice retention set --keep 30d --confirm")
	f.until("the readings have expired", func() bool {
		return strings.Count(f.sh("sluice export --include text,bad | head -n 2").text, "\n") == 1
	})
	f.t.Logf("the readings expired in %.0f s", time.Since(began).Seconds())
}
