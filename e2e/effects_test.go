package e2e

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/bench"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/features/alerts/alertlog"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
	"github.com/sluice-iot/sluice/telemetry"
)

const plantDevices = 4

// plantSettings has the specs of a small plant by kind and name. "" is an absent setting.
type plantSettings map[v1.SettingID]string

func plantMapping(topic, values string) string {
	return strconv.Quote(fmt.Sprintf("rules: [{topic: '%s', values: {%s}}]", topic, values))
}

func plantRule(condition, devices string) string {
	if devices != "" {
		devices = `,"devices":` + strconv.Quote(devices)
	}
	return fmt.Sprintf(`{"condition":%q,"severity":80%s}`, condition, devices)
}

func plantReceiver(match string) string {
	return `{"type":"webhook","url":{"value":"http://127.0.0.1:1/"},"match":{` + match + `}}`
}

// plantChoices has the versions of each setting. The first of a mapping stores everything.
var plantChoices = map[v1.SettingID][]string{
	{Kind: "mapping", Name: "plant"}: {
		plantMapping("plant/{line}/{device}", "temperature: t, pressure: p"), plantMapping("plant/{line}/{device}", "temperature: t"),
		plantMapping("plant/{line}/{device}", "temperature: t, pressure: p, flow: f"), plantMapping("plant/l0/{device}", "temperature: t, pressure: p"),
	},
	{Kind: "mapping", Name: "line"}: {
		"", plantMapping("plant/l1/{device}", "flow: f"), plantMapping("plant/l1/{device}", "temperature: t, pressure: p"), plantMapping("grid/{device}", "flow: f"),
	},
	{Kind: "sensor", Name: "probe"}: {
		"", `{"sensor":"temperature","max":30}`, `{"sensor":"temperature","max":150}`, `{"sensor":"*e","devices":"group = \"a\"","max":4}`,
	},
	{Kind: "group", Name: "a"}: {`{"devices":["d0","d1"]}`, `{"devices":["d0"]}`, `{"devices":["d0","d1","d2"]}`, `{"devices":["d2","d3"]}`},
	{Kind: "rule", Name: "hot"}: {
		plantRule("temperature > 95", ""), plantRule("temperature > 95", `group = "a"`), plantRule("temperature * 1.8 + 32 > 200", ""), "",
	},
	{Kind: "rule", Name: "high"}: {plantRule("pressure > 5", ""), plantRule("pressure > 5", `group != "a"`), plantRule("presure > 5", "")},
	{Kind: "receiver", Name: "on-call"}: {
		plantReceiver(""), plantReceiver(`"groups":["a"]`), plantReceiver(`"rules":["hot"]`), plantReceiver(`"severity_min":90`), plantReceiver(`"sensors":["pre*"]`), "",
	},
}

func (s plantSettings) request() v1.ApplyRequest {
	req := v1.ApplyRequest{Confirm: true, Prune: []string{"mapping", "sensor", "rule", "receiver"}}
	for id, spec := range s {
		if spec != "" {
			req.Settings = append(req.Settings, v1.Setting{SettingID: id, Spec: json.RawMessage(spec)})
		}
	}
	return req
}

// plantRig observes what a real cluster does for the devices of the plant.
type plantRig struct {
	*testing.T
	node   *devcluster.Node
	admin  *client.Client
	token  string // limited to group a
	probes int
}

// plantOutcome has the things that work, such as "series d1 pressure" or "alert hot d0".
type plantOutcome map[string]bool

func (r *plantRig) publish(temperature, pressure float64) {
	for d := range plantDevices {
		payload := fmt.Sprintf(`{"t":%v,"p":%v,"f":%[2]v}`, temperature, pressure)
		send(r.T, []*devcluster.Node{r.node}, fmt.Sprintf("plant/l%d/d%d", d%2, d), payload, false)
	}
}

// apply puts settings in force, lets every device fail and recover, and returns what has worked.
func (r *plantRig) apply(s plantSettings) plantOutcome {
	if _, err := r.admin.Apply(r.Context(), s.request()); err != nil {
		r.Fatal(err)
	}
	time.Sleep(time.Second) // nothing shows that a shard has the declarations, which it takes four times a second
	r.publish(20, 1)
	r.probes++
	hot, high := 99+float64(r.probes)/1000, 9+float64(r.probes)/1000
	r.publish(hot, high)
	works := plantOutcome{}
	for d := range plantDevices {
		for reading, err := range r.admin.Readings(r.Context(), client.ReadingsQuery{Device: fmt.Sprint("d", d)}) {
			text, _ := json.Marshal(reading)
			if err != nil {
				r.Fatal(err)
			} else if strings.Contains(string(text), fmt.Sprint(":", hot, ",")) || strings.Contains(string(text), fmt.Sprint(":", high, ",")) {
				works[fmt.Sprintf("series d%d %s", d, reading.Sensor)] = true
			}
		}
		if strings.HasPrefix(shadowHTTP(r.T, r.node, "GET", fmt.Sprint("/api/v1/devices/d", d), "", "Authorization", "Bearer "+r.token), "HTTP 200") {
			works[fmt.Sprint("access d", d)] = true
		}
	}
	r.addAlerts(s, works)
	r.publish(20, 1)
	return works
}

func (r *plantRig) addAlerts(s plantSettings, works plantOutcome) {
	var receiver v1.ReceiverSettings
	receives := json.Unmarshal([]byte(s[v1.SettingID{Kind: "receiver", Name: "on-call"}]), &receiver) == nil
	route := alertlog.Matcher(receiver.Match)
	for a, err := range r.admin.Alerts(r.Context(), client.AlertQuery{Open: new(true)}) {
		if err != nil {
			r.Fatal(err)
		}
		if a.Rule == "" {
			continue
		}
		works["alert "+a.Rule+" "+a.DeviceID] = true
		alert := alertlog.Alert{Anomaly: telemetry.Anomaly{Device: a.DeviceID, Sensor: a.Sensor, Cause: a.Cause, Severity: float64(a.Severity)}}
		if strings.Contains(s[v1.SettingID{Kind: "group", Name: "a"}], a.DeviceID) {
			alert.Groups = "a"
		}
		works["route "+a.Rule+" "+a.DeviceID] = receives && route.Matches(&alert)
	}
}

// losses counts what has stopped working, by the effect that must name it.
func (before plantOutcome) losses(after plantOutcome) map[string]int {
	lost := map[string]int{}
	for thing, worked := range before {
		switch words := strings.Fields(thing); {
		case !worked || after[thing]:
		case words[0] == "series":
			lost[thing] = 1
		case words[0] == "access":
			lost["access"] = 1 // one token
		case words[0] == "alert" || after["alert "+words[1]+" "+words[2]]:
			lost[words[0]+" "+words[1]]++
		}
	}
	return lost
}

func plannedLosses(effects []v1.SettingEffect) map[string]int {
	named := map[string]int{}
	for _, e := range effects {
		switch {
		case e.Type == v1.EffectSeriesDropped:
			for _, series := range e.Names {
				named["series "+series] = 1
			}
		case e.Type == v1.EffectUncovered:
			named["alert "+e.Name] += e.Count
		case e.Type == v1.EffectUnrouted && e.Kind == "rule":
			named["route "+e.Name] += e.Count
		case e.Type == v1.EffectLockedOut:
			named["access"] += e.Count
		}
	}
	return named
}

// TestPlanNamesExactlyWhatAChangeBreaks applies random changes. EFFECT_ROUNDS sets their number.
func TestPlanNamesExactlyWhatAChangeBreaks(t *testing.T) {
	testcluster.Simulate(t, testPlanNamesExactlyWhatAChangeBreaks)
}

func testPlanNamesExactlyWhatAChangeBreaks(t *testing.T) {
	rounds, err := strconv.Atoi(os.Getenv("EFFECT_ROUNDS"))
	if err != nil {
		rounds = 8
	}
	n := testcluster.Start(t, singleNode(2, "")).Nodes()[0]
	r := &plantRig{T: t, node: n, admin: clientOf(t, n)}
	token, err := r.admin.CreateToken(t.Context(), v1.TokenRequest{Name: "team", Role: rbac.Viewer, Expires: "1d", Scope: &rbac.Scope{Groups: []string{"a"}}})
	if err != nil {
		t.Fatal(err)
	}
	r.token = token.Secret
	ids := slices.SortedFunc(maps.Keys(plantChoices), func(a, b v1.SettingID) int { return strings.Compare(a.Kind+a.Name, b.Kind+b.Name) })
	rng := rand.New(rand.NewPCG(1, 2))
	for round := range rounds {
		old, next := plantSettings{}, plantSettings{}
		for _, id := range ids {
			choices := plantChoices[id]
			old[id] = choices[0]
			if id.Kind != "mapping" && rng.IntN(3) == 0 {
				old[id] = choices[rng.IntN(len(choices))]
			}
			next[id] = old[id]
			if rng.IntN(2) == 0 {
				next[id] = choices[rng.IntN(len(choices))]
			}
		}
		before := r.apply(old)
		plan, err := r.admin.Plan(t.Context(), next.request())
		if err != nil {
			t.Fatal(err)
		}
		lost := before.losses(r.apply(next))
		t.Logf("round %d loses %v", round, lost)
		if named := plannedLosses(plan.Effects); !maps.Equal(named, lost) {
			t.Errorf("round %d has lost %v, but the plan names %v\nfrom %v\nto   %v\n%q", round, lost, named, old, next, plan.Warnings)
		}
		asks := func(e v1.SettingEffect) bool { return e.Confirm && e.Type != v1.EffectTopicsDropped } // that includes silent topics
		if slices.ContainsFunc(plan.Effects, asks) && len(lost) == 0 {
			t.Errorf("round %d is harmless, but needs a confirmation: %q", round, plan.Warnings)
		}
	}
}

func TestRenamedGroupKeepsMembersJobsAndAccess(t *testing.T) {
	testcluster.Simulate(t, testRenamedGroupKeepsMembersJobsAndAccess)
}

func testRenamedGroupKeepsMembersJobsAndAccess(t *testing.T) {
	n := testcluster.Start(t, singleNode(2, "")).Nodes()[0]
	post(t, n, `{"device_id":"f1","sensors":{"t":1}}`+"\n"+`{"device_id":"f2","sensors":{"t":1}}`+"\n"+`{"device_id":"f3","sensors":{"t":1}}`)
	apply := func(owner, text string) string {
		return asAdmin(t, n, "apply --prune --owner "+owner+" -f "+fileWith(t, text))
	}
	const settings = "kind: group\nname: %s\n%sspec: {devices: [%s]}\n---\nkind: rule\nname: warm\nspec: {condition: t > 5, devices: 'group = \"%[1]s\"'}\n"
	apply("cold", fmt.Sprintf(settings, "freezers", "", "f1"))
	apply("other", "kind: group\nname: freezers\nspec: {devices: [f2]}\n")
	succeeds(t, n, "group", "add", "freezers", "f3")
	token, _, _ := try(t, "token", "create", "team", "--role", "viewer", "--group", "freezers", "--api", n.URL())
	token = strings.TrimSpace(token)
	succeeds(t, n, "job", "create", "listed", "--group", "freezers", "--continuous", "--document", "{}")
	succeeds(t, n, "job", "create", "filtered", "--where", `group = "freezers"`, "--continuous", "--document", "{}")

	apply("cold", fmt.Sprintf(settings, "cold-chain", "renamed_from: freezers\n", "f1"))
	succeeds(t, n, "group", "add", "cold-chain", "f4")
	wants(t, "the team's devices", shadowHTTP(t, n, "GET", "/api/v1/devices", "", "Authorization", "Bearer "+token), "f1", "f2", "f3", "f4")
	for _, job := range []string{"listed", "filtered"} {
		testenv.Eventually(t, "the job has all members", func() bool { return strings.Count(succeeds(t, n, "job", "executions", job), "QUEUED") == 4 })
	}
	if groups := succeeds(t, n, "group", "list"); strings.Contains(groups, "freezers") {
		t.Errorf("the old name remains: %s", groups)
	}
	wants(t, "the owners", succeeds(t, n, "settings", "list"), "cold", "other")
	fails(t, n, "devices that it no longer covers: 1, such as f1", "apply", "--owner", "cold", "--prune", "-f", fileWith(t, fmt.Sprintf(settings, "cold-chain", "", "f3")))

	const acting = `{"condition":"t > 0","devices":"","on_open":{"command":"stop"}}`
	wants(t, "an empty selector", shadowHTTP(t, n, "PUT", "/api/v1/rules/stop", acting, "Content-Type", "application/json"), "409", "whole fleet")
	fails(t, n, "for their present values: 3", "apply", "-f", fileWith(t, "kind: rule\nname: stop\nspec: {condition: t > 0, on_open: {command: stop}}\n"))

	const path = "/api/v1/devices/f3/attributes"
	wants(t, "a changed key", shadowHTTP(t, n, "PATCH", path, `{"site":"oslo"}`), "oslo", "cold-chain")
	_, stderr, _ := try(t, append([]string{"group", "remove", "cold-chain", "f3"}, adminOf(n)...)...)
	wants(t, "the warnings", stderr, "rule warm: devices that it no longer covers: 1", "tokens that lose access")
}

// TestPlanOfALargeFleetTakesLittleCPU changes everything that the review evaluates for all devices.
func TestPlanOfALargeFleetTakesLittleCPU(t *testing.T) {
	testenv.Extended(t)
	const devices, ruleCount = 100_000, 20
	n := testcluster.Start(t, singleNode(8, "")).Nodes()[0]
	cl := clientOf(t, n)
	for first := 0; first < devices; first += 2000 {
		var lines strings.Builder
		for d := first; d < first+2000; d++ {
			fmt.Fprintf(&lines, `{"device_id":"d%d","sensors":{"temperature":20,"pressure":1,"flow":2,"level":3},"metadata":{"site":"s%d"}}`+"\n", d, d%10)
		}
		post(t, n, lines.String())
	}
	settings := func(limit int, match, sensor string) plantSettings {
		s := plantSettings{{Kind: "receiver", Name: "on-call"}: plantReceiver(match), {Kind: "sensor", Name: "probe"}: sensor}
		for i := range ruleCount {
			s[v1.SettingID{Kind: "rule", Name: fmt.Sprint("r", i)}] = plantRule(fmt.Sprint("temperature > ", limit+i), "")
		}
		return s
	}
	if _, err := cl.Apply(t.Context(), settings(90, "", "").request()); err != nil {
		t.Fatal(err)
	}
	time.Sleep(25 * time.Second) // the shards evaluate new rules in the background
	cpu := func() time.Duration {
		used, err := bench.CPUOf(n.PID)
		if err != nil {
			t.Fatal(err)
		}
		return used
	}
	before := cpu()
	plan, err := cl.Plan(t.Context(), settings(91, `"attributes":{"site":["s1"]}`, `{"sensor":"temperature","max":100}`).request())
	used := cpu() - before
	t.Logf("the plan has used %v of CPU time", used)
	named := plannedLosses(plan.Effects)
	if err != nil || named["route r0"] != devices*9/10 || named["alert r19"] != devices || used > 5*time.Second {
		t.Errorf("the plan has used %v, and names %v: %v", used, named, err)
	}
}
