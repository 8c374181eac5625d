package e2e

import (
	"fmt"
	"net/http"
	"net/url"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/bench/devcluster"
	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/internal/lib/meaning"
	"github.com/sluice-iot/sluice/internal/testcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

const meaningsSettings = `{kind: sensor, name: running, spec: {sensor: running, type: state}}
---
{kind: sensor, name: door, spec: {sensor: door, type: state, interval: 1d}}
---
{kind: sensor, name: price, spec: {sensor: price, type: planned}}
---
{kind: rule, name: dear, spec: {condition: price > 30, on_open: {command: switch-off}}}
---
{kind: rule, name: full, spec: {condition: level > 90, on_open: {command: close-valve}}}
---
{kind: group, name: bakery, spec: {devices: [room]}}
---
{kind: dashboard, name: pharmacy, spec: {panels: [{title: Penalty, promql: temperature}]}}`

// meaningsRig asks the questions whose answers differ between versions 1.1 and 1.2.
type meaningsRig struct {
	operatorAt
	dir      string
	customer string // a token that is limited to a group
	began    int64
	round    int
}

func startMeanings(t *testing.T, program string) *meaningsRig {
	r := &meaningsRig{began: time.Now().Unix()}
	n := testcluster.Start(t, singleNode(1, ""), func(o *devcluster.Options) {
		o.Binary = program
		r.dir = o.Dir
	}).Nodes()[0]
	r.operatorAt = operatorAt{t, n, nil}
	post(t, n, `{"device_id":"room","sensors":{"temperature":23}}`+"\n"+`{"device_id":"gateway","sensors":{"temperature{part=cpu}":64}}`)
	r.run(0, meaningsSettings, "apply -f -")
	var lines []string
	for i := range int64(20) {
		lines = append(lines, fmt.Sprintf(`{"device_id":"press","timestamp":%d,"sensors":{"running":1,"door":1}}`, r.began-5*3600+60*i))
	}
	post(t, n, strings.Join(lines, "\n"))
	r.customer = strings.TrimSpace(r.stdout("token create bakery --role viewer --group bakery"))
	return r
}

func (r *meaningsRig) stdout(command string) string {
	r.t.Helper()
	stdout, stderr, code := try(r.t, append(strings.Fields(command), adminOf(r.node)...)...)
	if code != 0 {
		r.t.Fatalf("sluice %s: exit code %d\n%s", command, code, stderr)
	}
	return stdout
}

func (r *meaningsRig) request(token, method, path, body string) (int, string) {
	return requestAs(r.t, token, method, r.node.URL()+path, body)
}

// expect wants the answers of 1.1 if kept is set, and otherwise those of 1.2.
func (r *meaningsRig) expect(stage string, kept bool) {
	r.t.Helper()
	r.round++
	check := func(question string, asIn11 bool, answer any) {
		r.t.Helper()
		if asIn11 != kept {
			r.t.Errorf("%s: %s: got %v, want the answer of 1.1: %t", stage, question, answer, kept)
		}
	}
	for _, path := range []string{"dashboards", "dashboards/pharmacy", "rules", "rules/full", "quarantine", "silences", "devices/room/trace"} {
		status, text := r.request(r.customer, "GET", "/api/v1/"+path, "")
		check("the customer reads "+path, status == http.StatusForbidden, text)
	}
	if status, text := r.request(r.customer, "GET", "/api/v1/devices/room/readings", ""); status != http.StatusOK {
		r.t.Errorf("%s: the customer's readings: %d %s", stage, status, text)
	}
	_, page := r.request(r.customer, "GET", "/devices", "")
	check("the console's menu", !strings.Contains(page, `href="/dashboards"`), page)
	for _, path := range []string{"latest", "devices/gateway/readings"} {
		_, text := r.request("", "GET", "/api/v1/"+path+"?sensor=temperature", "")
		check(path, !strings.Contains(text, "part=cpu"), text)
	}
	_, text := r.request("", "GET", "/prometheus/api/v1/query?query="+url.QueryEscape("sum(running)"), "")
	check("a silent state", strings.Contains(text, `"result":[]`), text)

	text = r.importEnergy()
	check("the imported kWh", strings.HasSuffix(strings.TrimSpace(text), ",12"), text)

	rule := fmt.Sprintf(`{"condition":"temperature > %d","devices":"","on_open":{"command":"vent"}}`, r.round)
	status, text := r.request("", "PUT", fmt.Sprint("/api/v1/rules/vent-", r.round), rule)
	check("an empty selector", status == http.StatusOK, text)

	narrowed := fmt.Sprintf("{kind: rule, name: mild-%d, spec: {condition: rh%[1]d > 1, devices: 'id like \"%%s\"'}}", r.round)
	post(r.t, r.node, fmt.Sprintf(`{"device_id":"room","sensors":{"rh%d":0}}`, r.round))
	r.run(0, fmt.Sprintf(narrowed, "*"), "apply -f -")
	_, text, code := try(r.t, "apply", "-f", fileWith(r.t, fmt.Sprintf(narrowed, "none")), "--api", r.node.URL())
	check("a rule that loses a device", code == 0, text)

	acting := fmt.Sprintf("{kind: rule, name: dry-%d, spec: {condition: rh%[1]d < 1, on_open: {command: humidify}}}", r.round)
	_, text, code = try(r.t, "apply", "-f", fileWith(r.t, acting), "--api", r.node.URL())
	check("a new rule that acts at once", code == 0, text)
}

// importEnergy imports an hour at 12 kW, in which NaN fills the gaps of the table.
func (r *meaningsRig) importEnergy() string {
	from := r.began/3600*3600 - 5*3600
	table := "time,kw,volts\n"
	for i := range int64(13) {
		table += fmt.Sprintf("%d,%s,230\n", from+300*i, []string{"12", "NaN", "NaN"}[i%3])
	}
	r.run(0, table, fmt.Sprint("import - --device-id meter-", r.round))
	return r.stdout(fmt.Sprintf("query meter-%d --sensor kw --agg integral --max-hold 1h --from %d --to %d --step 1h --format csv", r.round, from, from+3600))
}

// failOver continues on a cluster that is restored without flags.
func (r *meaningsRig) failOver(backups *repository, held bool) {
	r.t.Helper()
	r.node = standby(r.t, func(o *devcluster.Options) { o.Nodes = 1 }).Nodes()[0]
	backups.run(r.t, r.node, "restore", "--replicas", "1")
	post(r.t, r.node, `{"device_id":"tank","sensors":{"level":97}}`)
	if held {
		r.run(0, "", "cluster resume --confirm", "resumed")
	}
	eventuallyPrints(r.t, r.node, "command list tank", "close-valve")
}

func (r *meaningsRig) backUp() *repository {
	backups := newRepository(r.t)
	backups.run(r.t, r.node, "create")
	return backups
}

func (r *meaningsRig) restartWithThisRelease() {
	r.run(0, "", "cluster upgrade nodes --allow-downtime --local "+r.dir)
}

// TestUpgradeFrom11KeepsItsMeanings builds a further release, so it belongs to make upgrade-drill.
func TestUpgradeFrom11KeepsItsMeanings(t *testing.T) {
	if os.Getenv("UPGRADE_DRILL") == "" {
		t.Skip("make upgrade-drill runs it")
	}
	r := startMeanings(t, releaseBinary(t, "2854331fc686"))
	r.expect("on 1.1", true)
	r.run(0, "", "cluster upgrade check", "KEPT token bakery\n", "KEPT rule dear\n", "KEPT sensor running\n", "KEPT sensor temperature\n", "0 to review")
	backups := r.backUp()
	r.restartWithThisRelease()
	r.expect("unfinished", true)
	r.run(0, "", "cluster upgrade")
	r.expect("finished", true)
	r.failOver(backups, false)
	r.expect("restored", true)
}

func TestUpgradeFrom12KeepsItsMeaningsAndCanAdoptThoseOf11(t *testing.T) {
	testenv.Extended(t)
	t.Parallel()
	r := startMeanings(t, releaseBinary(t, "daa5f892e043"))
	r.expect("on 1.2", false)
	r.run(0, "", "cluster upgrade check", "REVIEW token bakery\n", "REVIEW rule dear\n", "REVIEW sensor running\n", "REVIEW sensor temperature\n")
	backups := r.backUp()
	r.restartWithThisRelease()
	setting := "{kind: compatibility, spec: " + meaning.Inherited(feature.Version11, feature.Latest).Text() + "}"
	r.run(1, setting, "apply -f - --confirm", "finish the upgrade")
	r.run(0, "", "cluster upgrade")
	r.expect("finished", false)
	r.failOver(backups, true)
	r.expect("restored", false)

	r.run(1, setting, "apply -f -", "cease to act: dear:")
	r.run(0, setting, "apply -f - --confirm")
	r.expect("with the setting", true)
	r.expectExceptionsTo11()
	r.run(1, "{kind: compatibility, spec: {ignore_planned_values: true}}", "apply -f -", "shared dashboards")
}

func TestBackupKeepsTheMeaningsOf11(t *testing.T) {
	t.Parallel()
	r := startMeanings(t, binary)
	r.run(0, "{kind: compatibility, spec: "+meaning.Inherited(feature.Version11, feature.Latest).Text()+"}", "apply -f - --confirm")
	r.failOver(r.backUp(), false)
	r.expect("restored", true)

	const program = `import pandas as pd, sluice
times = pd.date_range("2026-01-01", periods=2, freq="min", tz="UTC")
sluice.Client().write(pd.DataFrame({"time": times, "sensor": "kw", "value": [12, None], "site": ["a", "b"]}), device="frame", attributes="site")`
	t.Run("python", func(t *testing.T) {
		runIn(t, ".", []string{pythonSource, "SLUICE_API=" + r.node.URL()}, pythonOfExamples(t), "-c", program)
		if out := r.stdout("export frame --format csv --include text,bad"); strings.Contains(out, "null") || !strings.Contains(out, ",kw,12,") {
			t.Errorf("want only the reading 12:\n%s", out)
		}
		wants(t, "the attributes", shadowHTTP(t, r.node, "GET", "/api/v1/devices/frame/attributes", ""), `"site":"b"`)
	})
}

// expectExceptionsTo11 checks the behaviour of 1.2 that remains available with the meanings of 1.1.
func (r *meaningsRig) expectExceptionsTo11() {
	manager := strings.TrimSpace(r.stdout("token create manager --role operator --group bakery --manage"))
	if status, text := r.request(manager, "GET", "/api/v1/dashboards", ""); status != http.StatusOK {
		r.t.Errorf("a token that manages its group reads dashboards: %d %s", status, text)
	}
	_, text := r.request("", "GET", "/prometheus/api/v1/query?query=door", "")
	wants(r.t, "a state with an interval", text, "press")

	post(r.t, r.node, fmt.Sprintf(`{"device_id":"source","timestamp":%d,"sensors":{"v":1}}`, r.began-60))
	post(r.t, r.node, fmt.Sprintf(`{"device_id":"source","timestamp":%d,"sensors":{"v":null}}`, r.began))
	export := r.stdout("export source --format csv --include text,bad")
	r.run(0, strings.ReplaceAll(export, "source,", "copy,"), "import -")
	wants(r.t, "an imported export", r.stdout("export copy --format csv --include text,bad"), "null")

	writer := strings.TrimSpace(r.stdout("token create writer --role telemetry --group bakery"))
	limited := operatorAt{r.t, r.node, []string{"SLUICE_TOKEN=" + writer}}
	limited.run(0, fmt.Sprintf("time,a,b\n%d,1,1\n%d,NaN,2\n", r.began-60, r.began), "import - --device-id room --no-verify")
	r.run(0, fmt.Sprintf("time,c,d\n%d,1,1\n%d,NaN,2\n", r.began-60, r.began), "import - --device-id room --broker "+r.node.MQTT)
	if out := r.stdout("export room --format csv --include text,bad"); strings.Contains(out, "null") {
		r.t.Errorf("an import with a limited token or a named broker has ended a value:\n%s", out)
	}
}
