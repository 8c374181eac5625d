package fleetcheck

import (
	"cmp"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	ref "github.com/sluice-iot/sluice/bench/reference"
	"github.com/sluice-iot/sluice/internal/testing/browser"
)

func consoleChecks(f ref.Fleet) []check {
	checks := slices.Concat(devicePages(f), plotPages(f), operationPages(f))
	for i := range checks {
		path, _ := url.QueryUnescape(checks[i].path)
		checks[i].name = "Console: " + cmp.Or(checks[i].name, path)
	}
	return checks
}

func devicePages(f ref.Fleet) []check {
	inOslo := f.Where(func(d *ref.Device) bool { return d.Site == "oslo" })
	whereOslo := "?where=" + url.QueryEscape(`attributes.site = "oslo"`)
	last := f.Where(reporting)[len(f.Where(reporting))-1]
	battery, _ := last.Current("battery")
	return []check{
		{path: "/devices", want: listsDevices(f)},
		{path: "/devices" + whereOslo, want: listsDevices(inOslo)},
		{path: "/devices?q=oslo+prototype", want: listsDevices(f.Only("flapper"))},
		{path: "/devices?show=retired", want: listsDevices(f.Where(retired))},
		{path: "/devices?sort=battery", want: listsDevices(byBattery(f))},
		{path: "/devices" + whereOslo + "&sort=battery", want: listsDevices(byBattery(inOslo))},
		{path: "/devices?sort=signal", want: listsDevices(f)}, // no device has one
		{path: "/devices?sort=-last_seen&q=prototype", want: shows(`2 devices .* flapper .* inventor `)},
		{path: "/device-count?registered=true", want: matches(`"devices":%d}`, len(f))},
		{path: "/device-count" + whereOslo, want: matches(`"devices":%d}`, len(inOslo))},
		{path: "/devices/" + last.ID, want: shows(`battery %v .*site %s`, battery, last.Site)},
		{path: "/devices/flapper?sensor=running", want: shows(`temperature -18 `)},
		{path: "/devices/" + last.ID + "/connect", want: shows(`Message received .*battery %v `, battery)},
		{path: "/add-device", want: shows(`Add a device Device ID`)},
		{path: "/search?q=prototype", want: listsDevices(f.Only("flapper", "inventor"))},
		{path: "/devices/inventor", want: shows(`probe_0 1 `)},
		{path: "/devices/gateway", want: shows(`fuel\{fleet=north,truck=t0\} 40 `)},
		{path: "/devices/inventor/readings", want: shows(`temperature -30 .* probe_%d 1 `, ref.InventedNames-1)},
		{path: "/devices/tank-1/series?sensor=level&before=600", want: plotsSeries(f.Only("tank-1")[0].Series("level"))},
		{path: "/devices/tank-1/forecast?sensor=level&below=0", want: matches(`falls to 0 in 18h50m`)},
	}
}

// operationPages show the objects of setupScript.
func operationPages(f ref.Fleet) []check {
	pumps := grouped(len(f.Where(func(d *ref.Device) bool { return d.Model == "pump" && !d.Retired })))
	return []check{
		{path: "/", want: shows(`Devices %s `, grouped(len(f)))},
		{path: "/diagnosis", want: shows(`Why a device has no data`)},
		{path: "/diagnosis?id=nobody", want: shows(`never sent telemetry`)},
		{path: "/notifications/receivers", want: shows(`New receiver .* SMTP server`)},
		{path: "/shards", want: shows(`( \d ok n\d .*){%d}`, shards)},
		{path: "/login", want: shows(`gives everyone admin access`)},
		{path: "/clients?q=sim", want: shows(`Queued sim-00001 connected`)},
		{path: "/alerts?rule=tamper", want: listsDevices(f.Only("sim-00001"))},
		{path: "/alerts/$ANOMALY", want: shows(`Rule tamper on sim-00001 .*tamper is 1 `)},
		{path: "/alerts?state=all", want: matches(`href="/alerts/\w`)},
		{path: "/anomalies/$ANOMALY", want: shows(`Rule tamper on sim-00001 .*tamper is 1 `)},
		{path: "/rules", want: shows(`tamper firing on 1 device `)},
		{path: "/rules/edit?try=1&where=" + url.QueryEscape("battery < 35") + "&for=0s&clear=" + url.QueryEscape("battery > 40"),
			want: shows(`fired %s times? on %[1]s device`, grouped(len(f.Where(lowBattery))))},
		{path: "/rules/unevaluated?rule=tamper", want: shows(`tamper cannot be evaluated`)},
		{path: "/settings", want: shows(`Name Owner tamper none `)},
		{path: "/settings/edit?kind=rule&name=tamper", want: shows(`condition: tamper > 0`)},
		{path: "/messages?filter=devices/nobody/%23", want: shows(`Waiting for messages on devices/nobody/#`)},
		{path: "/notifications", want: shows(`night-shift`)},
		{path: "/models", want: shows(`cold detector .*scored`)},
		{path: "/models/cold", want: listsDevices(f.Only("sim-00000"))},
		{path: "/jobs", want: shows(`service .* 0 of %s succeeded`, pumps)},
		{path: "/jobs/service", want: shows(` 0 of %s devices finished`, pumps)},
		{path: "/gateways", want: shows(`Version plant `)},
		{path: "/gateways/plant", want: shows(`plant-\*`)},
		{path: "/gateways", want: shows(`Version plant `)},
		{path: "/gateways/plant", want: shows(`plant-\*`)},
		{path: "/quarantine", want: listsDevices(f.Only("sim-00001"))},
		{path: "/quarantine/$QUARANTINED", want: shows(`"timestamp": ?"yesterday"`)},
		{path: "/deadletters", store: "embedded", want: shows(`require a PostgreSQL store`)},
		{path: "/deadletters", store: "postgres", want: listsDevices(f.Only("sim-00001"))},
		{path: "/deadletters/$LETTER", store: "postgres", want: shows(`no_refused.* sim-00001 `)},
		{path: "/audit", want: shows(`Demo .* tamper .* plant .* service `)},
		{path: "/audit/check", want: shows(`Replicas (n\d+ verified )+Logs`)},
	}
}

// shows expects a regular expression in the text of a page.
func shows(format string, args ...any) expectation {
	return func(out output) error { return matches(format, args...)(output{text: browser.Text(out.text)}) }
}

// grouped returns a pattern for a number with optional thousands separators.
func grouped(n int) string {
	if n < 1000 {
		return strconv.Itoa(n)
	}
	return fmt.Sprintf("%s,?%03d", grouped(n/1000), n%1000)
}

// listsDevices expects links to the first page of devices, in order.
func listsDevices(f ref.Fleet) expectation {
	const pageSize = 50
	return func(out output) error {
		var got []string
		for _, match := range regexp.MustCompile(`href="/devices/([^"?/]+)"`).FindAllStringSubmatch(out.text, -1) {
			got = append(got, match[1])
		}
		return sameList(got, f[:min(len(f), pageSize)].IDs())
	}
}

func lowBattery(d *ref.Device) bool {
	level, ok := d.Current("battery")
	return ok && level < 35
}

// byBattery puts the lowest battery first, and devices without one last.
func byBattery(f ref.Fleet) ref.Fleet {
	sorted := f.Where(reporting)
	slices.SortFunc(sorted, func(a, b *ref.Device) int {
		x, _ := a.Current("battery")
		y, _ := b.Current("battery")
		return cmp.Or(cmp.Compare(x, y), cmp.Compare(a.ID, b.ID))
	})
	return append(sorted, f.Where(func(d *ref.Device) bool { return !reporting(d) })...)
}

func TestEveryConsolePageHasACheck(t *testing.T) {
	files, err := filepath.Glob(root + "/internal/console/*.go")
	must(t, err)
	mux := http.NewServeMux()
	unchecked := map[string]bool{}
	for _, file := range slices.DeleteFunc(files, func(name string) bool { return strings.HasSuffix(name, "_test.go") }) {
		source, err := os.ReadFile(file)
		must(t, err)
		for _, match := range regexp.MustCompile(`pattern:\s+"(GET [^"]+)"`).FindAllStringSubmatch(string(source), -1) {
			mux.Handle(match[1], http.NotFoundHandler())
			unchecked[match[1]] = true
		}
	}
	for _, c := range consoleChecks(ref.New(ref.DevicesMin, 1)) {
		_, pattern := mux.Handler(httptest.NewRequest(http.MethodGet, c.path, nil))
		if pattern == "" {
			t.Errorf("the console has no page %s", c.path)
		}
		delete(unchecked, pattern)
	}
	delete(unchecked, "GET /login/oidc") // only redirects; TestConsoleLoginWithOIDC in e2e follows it
	for pattern := range unchecked {
		t.Errorf("the page %s has no entry in consoleChecks", pattern)
	}
}
