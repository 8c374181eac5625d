package migration

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/internal/dev/relay"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

const fleetACL = `pattern write tele/%u/#
pattern read cmnd/%u/#
pattern write tele/%c/#
pattern read cmnd/%c/#

user backend
topic read tele/#
topic readwrite cmnd/#
`

// guide runs the shell blocks of the manual in their order.
type guide struct {
	*rig
	blocks []string
}

func newGuide(r *rig) *guide {
	text, err := os.ReadFile(filepath.Join(repository, "docs/guides/migrate.md"))
	must(r.t, err)
	g := &guide{rig: r}
	for _, match := range regexp.MustCompile("(?s)```sh\n(.*?)```").FindAllStringSubmatch(string(text), -1) {
		g.blocks = append(g.blocks, match[1])
	}
	return g
}

// local makes a block concern the servers of this test.
func (g *guide) local(script string) string {
	flags := func(address string) string { return "-h " + strings.Replace(address, ":", " -p ", 1) }
	return strings.NewReplacer(
		"old.example.net:1883", g.old,
		"-h old.example.net", flags(g.old),
		"sluice.example.net:1883", g.nodes[0].MQTT,
		"-h sluice.example.net", flags(g.nodes[0].MQTT),
		"/etc/mosquitto/", "./",
		"systemctl restart mosquitto", "touch restart",
	).Replace(script)
}

// stepOnEach runs the next block on one machine after the other.
func (g *guide) stepOnEach(machines []*machine, containing string) {
	g.t.Helper()
	block := g.blocks[0]
	g.blocks = g.blocks[1:]
	for _, m := range machines {
		script := strings.NewReplacer("/etc/sluice/sluice.yaml", m.config(), "0.0.0.0", m.host, "systemctl restart sluice", "touch restart-node").Replace(block)
		g.blocks = slices.Insert(g.blocks, 0, script)
		g.step(containing)
		must(g.t, os.Remove(g.file("restart-node")))
		m.restart()
		m.awaitReady()
	}
}

// step runs the next block, which must contain a text.
func (g *guide) step(containing string) string {
	g.t.Helper()
	script := g.local(g.blocks[0])
	g.blocks = g.blocks[1:]
	if !strings.Contains(script, containing) || regexp.MustCompile(`example\.|/etc/|systemctl`).MatchString(script) {
		g.t.Fatalf("want a block with %q that concerns only this test's servers, got:\n%s", containing, script)
	}
	out := g.run(script)
	g.t.Logf("%s%s", script, out)
	if os.Remove(g.file("restart")) == nil {
		g.startMosquitto()
	}
	return out
}

func (g *guide) startMosquitto() {
	g.startOld("password_file passwd", "acl_file acl", "persistence true", "include_dir conf.d")
}

// plug is a Paho device behind an address whose target can change.
type plug struct {
	*rig
	name     string
	address  *relay.Relay
	target   atomic.Pointer[string]
	process  *exec.Cmd
	commands []string // that it must have got
}

func (r *rig) startPlug(name, user, clientID string) *plug {
	p := &plug{rig: r, name: name}
	p.target.Store(&r.old)
	p.address = &relay.Relay{Pick: func() string { return *p.target.Load() }}
	must(r.t, p.address.Listen())
	r.t.Cleanup(p.address.Close)
	script, err := filepath.Abs("device.py")
	must(r.t, err)
	p.process = r.spawn(name+".log", fmt.Sprintf("/usr/bin/python3 '%s' %s %s %s %[4]s-secret %s", script, p.address.Addr(), name, user, clientID))
	p.reports()
	return p
}

func (p *plug) said(prefix string) (lines []string) {
	for line := range strings.Lines(p.read(p.name + ".log")) {
		if rest, ok := strings.CutPrefix(line, prefix); ok {
			lines = append(lines, strings.TrimSpace(rest))
		}
	}
	return lines
}

// reports waits for further acknowledgements, and returns the count of the last one.
func (p *plug) reports() int {
	before := len(p.said("acknowledged"))
	testenv.Eventually(p.t, p.name+" reports", func() bool { return len(p.said("acknowledged")) > before+3 }, 2*time.Minute)
	return before + 3
}

func (p *plug) moveTo(address string) {
	before := len(p.said("subscribed"))
	p.target.Store(&address)
	p.address.Cut()
	testenv.Eventually(p.t, p.name+" has moved", func() bool { return len(p.said("subscribed")) > before }, 2*time.Minute)
	p.reports()
}

func (p *plug) gets(command string) {
	p.t.Helper()
	p.commands = append(p.commands, "cmnd/"+p.name+"/"+command)
	testenv.Eventually(p.t, p.name+" gets "+command, func() bool { return len(p.said("command")) >= len(p.commands) }, 2*time.Minute)
}

func (r *rig) asBackend(program, address string) string {
	return fmt.Sprintf("%s -h %s -u backend -P backend-secret -q 1", program, strings.Replace(address, ":", " -p ", 1))
}

// commandAll has the existing backend, which stays on Mosquitto, send each plug a command.
func commandAll(plugs []*plug, payload string) {
	for _, p := range plugs {
		p.run(fmt.Sprintf("%s -t cmnd/%s/Dimmer -m %s", p.asBackend("mosquitto_pub", p.old), p.name, payload))
		p.gets("Dimmer " + payload)
	}
}

// retains waits until both brokers have the same retained will topic.
func (p *plug) retains(want string) {
	for _, address := range []string{p.old, p.nodes[0].MQTT} {
		testenv.Eventually(p.t, fmt.Sprintf("%s retains %s for %s", address, want, p.name), func() bool {
			out, _ := p.try(fmt.Sprintf("%s -t tele/%s/LWT -C 1 -W 5", p.asBackend("mosquitto_sub", address), p.name))
			return out == want+"\n"
		}, 2*time.Minute)
	}
}

func TestTheGuideMovesAFleetAndBack(t *testing.T) {
	r := newRig(t, 1)
	g := newGuide(r)
	r.addUsers("plug-1", "plug-2", "fleet", "backend")
	r.write("acl", fleetACL)
	r.run("mkdir conf.d; echo backend-secret >backend.password")
	g.startMosquitto()
	r.spawn("backend.log", "stdbuf -oL "+r.asBackend("mosquitto_sub", r.old)+" -c -i application -v -t 'tele/#'")
	plugs := []*plug{r.startPlug("plug-1", "plug-1", "plug-1"), r.startPlug("plug-2", "plug-2", "random"), r.startPlug("plug-3", "fleet", "plug-3")}

	g.step("feed source set")
	testenv.Eventually(t, "a mapping is suggested", func() bool {
		out, _ := r.try("sluice trace")
		return strings.Contains(out, "sluice mapping set --ready tasmota")
	}, 2*time.Minute)
	g.step("mapping set")

	g.stepOnEach(r.useClosedCluster(), "listen")
	g.step("feed source set")
	r.await("sluice feed source list | grep running")
	first := map[*plug]int{}
	for _, p := range plugs {
		first[p] = p.reports()
	}
	g.step("device import")
	r.recordHistory("plug-1", 10)
	r.write("telegraf.lp", fmt.Sprintf("mqtt_consumer,host=collector,topic=tele/plug-2/SENSOR ENERGY_Count=-1 %d\n", time.Now().Add(-time.Hour).UnixNano()))
	g.step("telegraf.lp")
	if r.values("plug-1", "ENERGY.Count")[-1] != 1 || r.values("plug-2", "ENERGY.Count")[-1] != 1 {
		t.Error("the history has not joined the live series")
	}

	g.step("register bridge")
	g.step("remote_clientid")
	testenv.Eventually(t, "the bridge and the source run", func() bool {
		bridge, _ := r.api.MQTTClient(t.Context(), "bridge")
		return bridge.Connected && strings.Contains(r.run("sluice feed source list"), "running")
	}, 2*time.Minute)
	for _, p := range plugs {
		p.reports()
	}
	if out := g.step("source delete"); !strings.Contains(out, "mosquitto_sub -i sluice-old ") {
		t.Error("the deletion does not say how to end the session")
	}
	commandAll(plugs, "1")

	r.run("sluice command send plug-2 --name on --id early; sluice command send plug-2 --name off --id canceled; sluice command cancel plug-2 canceled")
	plugs[0].moveTo(r.nodes[1].MQTT)
	g.step("mosquitto_sub")
	if out := g.step("command send"); !strings.Contains(out, "DELIVERED") {
		t.Errorf("the command has not ended as delivered")
	}
	plugs[0].gets("POWER TOGGLE")
	commandAll(plugs, "2")
	plugs[1].moveTo(r.nodes[2].MQTT)
	plugs[1].gets("POWER ON")
	plugs[2].moveTo(r.nodes[0].MQTT)
	r.run(r.asBackend("mosquitto_sub", r.old) + " -i plug-3 -t cmnd/none -E")
	commandAll(plugs, "3")
	r.run(`sluice rule set dim 'ENERGY.Count > 0' --devices 'id = "plug-3"' --on-open-command dim --on-open-payload '{"percent":40}'`)
	plugs[2].gets("Dimmer 40")
	for _, p := range plugs {
		p.retains("Online")
	}

	for _, p := range plugs {
		p.moveTo(r.old)
	}
	g.step("--end-session")
	commandAll(plugs, "4")
	if len(g.blocks) > 0 {
		t.Errorf("blocks of the guide were not run: %q", g.blocks)
	}
	for _, p := range plugs {
		p.retains("Online")
		p.finish(first[p])
	}
	if strings.Contains(r.read("backend.log")+r.run("sluice device list"), "forbidden") {
		t.Error("a publish that the ACL file forbids has arrived")
	}
}

// finish compares the record of the plug with the cluster and the backend, and then cuts its power.
func (p *plug) finish(first int) {
	must(p.t, p.process.Process.Signal(syscall.SIGTERM))
	testenv.Eventually(p.t, p.name+" stops", func() bool { return len(p.said("stopped")) > 0 }, 2*time.Minute)
	last := len(p.said("acknowledged"))
	testenv.Eventually(p.t, "the last reading of "+p.name+" is stored", func() bool { return p.values(p.name, "ENERGY.Count")[last] > 0 }, 2*time.Minute)
	stored := p.values(p.name, "ENERGY.Count")
	backend := p.read("backend.log")
	repeated := 0
	for count := first; count <= last; count++ {
		received := strings.Contains(backend, fmt.Sprintf(`tele/%s/SENSOR {"ENERGY": {"Count": %d}}`, p.name, count))
		if stored[count] == 0 || !received {
			p.t.Errorf("%s: the acknowledged reading %d is stored %d times; the backend has it: %t", p.name, count, stored[count], received)
		}
		repeated += max(0, stored[count]-1)
	}
	if got := p.said("command"); !slices.Equal(got, p.commands) {
		p.t.Errorf("%s got the commands %q, want %q", p.name, got, p.commands)
	}
	p.t.Logf("%s: %d acknowledged readings, %d of them stored twice, and %d commands", p.name, last-first+1, repeated, len(p.commands))
	must(p.t, p.process.Process.Kill())
	p.retains("Offline")
}
