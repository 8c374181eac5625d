package e2e

import (
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/eclipse/paho.golang/paho"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
	"github.com/sluice-iot/sluice/internal/testing/tlstest"
)

// commanded is a cluster in which devices get commands.
type commanded struct {
	nodes []*devcluster.Node
	ports []string // of TLS
	ca    *tlstest.Authority
	api   *client.Client
}

func executionsOf(device string) string { return "$aws/commands/things/" + device + "/executions/" }

// TestCommandsHaveAnIdADeadlineAndAResult goes through docs/guides/commands.md.
func TestCommandsHaveAnIdADeadlineAndAResult(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("mosquitto_sub"); err != nil {
		testenv.Missing(t, "mosquitto_sub is not installed: make test-deps installs it")
	}
	x := &commanded{ca: tlstest.New(t)}
	c, ports := secured(t, x.ca)
	x.nodes, x.ports = c.Nodes(), ports
	var err error
	if x.api, err = c.Nodes()[0].Client(); err != nil {
		t.Fatal(err)
	}
	defer x.api.Close()
	testenv.Eventually(t, "the cluster has commands", func() bool {
		_, err := x.api.FleetCommand(t.Context(), "none", 0)
		return errors.Is(err, v1.ErrNotFound)
	})
	t.Run("with mosquitto", x.mosquitto)
	t.Run("to a device that is away", x.away)
	t.Run("to a query", x.fleet)
	t.Run("bad input", x.badInput)
	t.Run("the SDK of AWS, and whose commands a device may touch", x.sdk)
}

func (x *commanded) status(t *testing.T, device, id, want string) (c v1.Command) {
	t.Helper()
	testenv.Eventually(t, fmt.Sprintf("command %s of %s is %s", id, device, want), func() bool {
		c, _ = x.api.Command(t.Context(), device, id, 0) // it may not be there yet
		return c.Status == want
	})
	return c
}

// run runs the binary, whatever it says on stderr.
func (x *commanded) run(t *testing.T, node, code int, args ...string) string {
	t.Helper()
	stdout, stderr, got := try(t, append(append([]string{"command"}, args...), "--api", "http://"+x.nodes[node].HTTP)...)
	if got != code {
		t.Errorf("sluice command %s: exit code %d, want %d\n%s%s", strings.Join(args, " "), got, code, stdout, stderr)
	}
	return stdout + stderr
}

func (x *commanded) plain(t *testing.T, program string, node int, args ...string) string {
	t.Helper()
	host, port, _ := strings.Cut(x.nodes[node].MQTT, ":")
	out, err := exec.CommandContext(t.Context(), program, append([]string{"-h", host, "-p", port, "-q", "1"}, args...)...).CombinedOutput()
	if err != nil {
		t.Errorf("%s %v: %v %s", program, args, err, out)
	}
	return string(out)
}

func (x *commanded) mosquitto(t *testing.T) {
	app := dialMQTT(t, x.nodes[2], mqttOptions{id: "app", clean: true, brief: true})
	app.subscribe("$aws/events/commandExecution/open/#", 1)
	app.subscribe("devices/door/commands", 1)
	args := []string{"send", "door", `{"open": "<north>"}`, "--name", "open", "--id", "first", "--wait", "2m"}
	waited := make(chan string)
	go func() { waited <- x.run(t, 0, 0, args...) }()
	got := x.plain(t, "mosquitto_sub", 1, "-V", "5", "-t", executionsOf("door")+"+/request/#", "-C", "1", "-W", "120", "-F", "%t %p %C %R")
	wants(t, "the device", got, executionsOf("door")+`first/request/json {"open": "<north>"} application/json `+executionsOf("door")+"first/response/json")
	x.plain(t, "mosquitto_pub", 2, "-t", executionsOf("door")+"first/response/json", "-m", `{"status":"SUCCEEDED","result":{"door":{"S":"open"}}}`)
	wants(t, "the sender", <-waited, "first  door  SUCCEEDED", `{"door":"open"}`, "acknowledged")

	wants(t, "sent again", x.run(t, 1, 0, args...), "SUCCEEDED", `{"door":"open"}`)
	wants(t, "another one of the id", x.run(t, 2, 1, "send", "door", "close", "--id", "first"), "already has a different command with id first")
	x.run(t, 2, 0, "send", "door", "close", "--id", "second")
	if got := x.plain(t, "mosquitto_sub", 0, "-t", executionsOf("door")+"+/request/#", "-C", "1", "-W", "120", "-v"); got != executionsOf("door")+"second/request close\n" {
		t.Errorf("the device gets next %q", got)
	}
	x.plain(t, "mosquitto_pub", 0, "-t", executionsOf("door")+"second/response/json", "-m", `{"status":"FAILED","statusReason":{"reasonCode":"JAMMED"}}`)
	wants(t, "a failure", x.run(t, 1, 1, "show", "door", "second", "--wait", "2m"), "JAMMED", "ended with status FAILED")

	testenv.Eventually(t, "two events", func() bool { return len(app.received()) >= 2 })
	send(t, x.nodes, "devices/door/commands", "as ever", false)
	testenv.Eventually(t, "the plain topic", func() bool { return len(app.received()) >= 3 })
	if got := app.received(); !strings.Contains(got[0], `"status":"CREATED"`) || !strings.Contains(got[1], `"status":"SUCCEEDED"`) || got[2] != "as ever" {
		t.Errorf("the application has %q", got)
	}
	testenv.Eventually(t, "the audit log has send-command", func() bool {
		return strings.Contains(succeeds(t, x.nodes[0], "audit", "list"), "send-command")
	})
}

func (x *commanded) away(t *testing.T) {
	first := dialMQTT(t, x.nodes[0], mqttOptions{id: "pump"})
	first.subscribe(executionsOf("pump")+"+/request/#", 1)
	_ = first.Disconnect(&paho.Disconnect{})
	testenv.Eventually(t, "the device has gone", func() error {
		c, err := x.api.MQTTClient(t.Context(), "pump")
		if err != nil {
			return err
		}
		return testenv.Expect(!c.Connected)
	})
	x.run(t, 0, 0, "send", "pump", "one", "--id", "one")
	wants(t, "a wait in vain", x.run(t, 1, 1, "send", "pump", "two", "--id", "two", "--wait", "10ms"), "WAITING", "sluice command cancel pump two")
	x.run(t, 2, 0, "send", "pump", "late", "--id", "late", "--timeout", "1s")
	x.run(t, 0, 0, "send", "pump", "three", "--id", "three")
	wants(t, "what waits", x.run(t, 2, 0, "list", "--status", "waiting"), "one", "two", "three")
	wants(t, "taken back", x.run(t, 2, 0, "cancel", "pump", "two"), "CANCELED", "it was not sent")
	if c := x.status(t, "pump", "late", "TIMED_OUT"); c.Sent != nil || c.ReasonCode != "$NOT_DELIVERED" {
		t.Errorf("%+v", c)
	}
	back := dialMQTT(t, x.nodes[1], mqttOptions{id: "pump"}) // its session has the subscription
	x.status(t, "pump", "three", "DELIVERED")
	_ = back.Disconnect(&paho.Disconnect{})
	again := dialMQTT(t, x.nodes[2], mqttOptions{id: "pump"})
	x.run(t, 0, 0, "send", "pump", "four", "--id", "four")
	x.status(t, "pump", "four", "DELIVERED")
	if got := slices.Concat(back.received(), again.received()); !slices.Equal(got, []string{"one", "three", "four"}) {
		t.Errorf("the device has got %q", got)
	}
	wants(t, "too late", x.run(t, 0, 1, "cancel", "pump", "one"), "is DELIVERED and cannot be recalled")
	wants(t, "by force", x.run(t, 0, 0, "cancel", "pump", "one", "--force"), "CANCELED", "the device may carry it out")
	succeeds(t, x.nodes[0], "device", "delete", "pump", "--confirm")
	wants(t, "a deleted device", x.run(t, 0, 1, "show", "pump", "three"), "has no command three")
}

func (x *commanded) fleet(t *testing.T) {
	const lamps = 30
	for i := range lamps + 1 {
		send(t, x.nodes[:1], fmt.Sprintf("devices/lamp-%02d/telemetry", i), fmt.Sprintf(`{"sensors":{"t":1},"metadata":{"model":"x%d"}}`, i/lamps), false)
	}
	gateway := dialMQTT(t, x.nodes[1], mqttOptions{id: "gateway", clean: true, brief: true})
	gateway.AddOnPublishReceived(func(p paho.PublishReceived) (bool, error) {
		if topic := p.Packet.Properties.ResponseTopic; topic != "" {
			go gateway.Publish(t.Context(), &paho.Publish{Topic: topic, QoS: 1, Payload: []byte(`{"status":"SUCCEEDED"}`)}) // the status tells
		}
		return true, nil
	})
	for i := 2; i < lamps+1; i++ {
		gateway.subscribe(executionsOf(fmt.Sprintf("lamp-%02d", i))+"+/request/json", 1)
	}
	args := []string{"send", "--where", `attributes.model = "x0"`, `{"dim":5}`, "--id", "dim"}
	wants(t, "sent", x.run(t, 2, 0, args...), "dim  30 devices")
	var again v1.SentFleetCommand
	if err := json.Unmarshal([]byte(x.run(t, 0, 0, append(args, "--json")...)), &again); err != nil || again.Repeated != lamps || again.Created != 0 {
		t.Errorf("sent again: %+v, %v", again, err)
	}
	testenv.Eventually(t, "all that listen have succeeded", func() bool {
		f, _ := x.api.FleetCommand(t.Context(), "dim", 0)
		return f.Statuses["SUCCEEDED"] == lamps-2
	})
	wants(t, "who is missing", x.run(t, 0, 0, "list", "--id", "dim", "--status", "open"), "lamp-00", "lamp-01")
	wants(t, "taken back", x.run(t, 1, 1, "cancel", "dim"), "28 SUCCEEDED, 2 CANCELED", "not canceled on 28 of 30 devices")
	if n := strings.Count(strings.Join(gateway.received(), ""), "dim\":5"); n != lamps-2 {
		t.Errorf("the gateway has got %d commands", n)
	}
	n := 0
	for _, err := range x.api.Commands(t.Context(), client.CommandsQuery{ID: "dim", Page: 7}) {
		if n++; err != nil {
			t.Fatal(err)
		}
	}
	if n != lamps {
		t.Errorf("%d commands in all pages", n)
	}
	wants(t, "named devices", x.run(t, 0, 0, "send", "--device", "lamp-05", "--device", "lamp-06", "--name", "blink", "--wait", "2m"), "2 devices: 2 SUCCEEDED", "lamp-06")
	wants(t, "nobody", x.run(t, 0, 1, "send", "--group", "none", "x"), "no devices match")
}

func (x *commanded) badInput(t *testing.T) {
	const path = "/api/v1/devices/valve/commands"
	for _, k := range []struct {
		path, body string
		status     int
		want       string
	}{
		{path, `{"id":"x","payload":{"a":1}}`, 201, `"unknown_device":true`},
		{path + "?wait=1ms", `{"id":"x","payload":{"a":1}}`, 200, `"status":"WAITING"`},
		{path, `{"base64":"/w==","content_type":"application/cbor"}`, 201, "/request/cbor"},
		{path, `{}`, 400, "the command is empty"},
		{path, `{"id":"a/b","text":"x","timeout":"31d"}`, 400, "invalid command id"},
		{path, `{"text":"x","timeout":"31d"}`, 400, "from 1s to 30d"},
		{path, `{"text":"{","content_type":"application/json"}`, 400, "not valid JSON"},
		{path, `{"text":"` + strings.Repeat("x", 200_000) + `"}`, 400, "is 200000 bytes, the limit for a command is 131072"},
		{path, `{"paylod":1}`, 422, "paylod"},
		{path + "?wait=1h", `{"text":"x"}`, 400, "50s"},
		{"/api/v1/commands", `{"text":"x","targets":{}}`, 400, "targets"},
		{"/api/v1/commands", `{"text":"x","targets":{"where":"id ="}}`, 400, "targets"},
		{"/api/v1/commands/none/cancel", ``, 404, "command none not found on any device"},
		{"/topics/" + strings.ReplaceAll(executionsOf("valve")+"x/response/json", "/", "%2F") + "?qos=1", `{"status":"DONE"}`, 400, "cannot report the status"},
	} {
		res, err := (&http.Client{Timeout: time.Minute}).Post("http://"+x.nodes[1].HTTP+k.path, "application/json", strings.NewReader(k.body))
		if err != nil {
			t.Fatal(err)
		}
		body, _ := io.ReadAll(res.Body)
		if _ = res.Body.Close(); res.StatusCode != k.status || !strings.Contains(string(body), k.want) {
			t.Errorf("POST %s %.80s: %s %s, want %d with %q", k.path, k.body, res.Status, body, k.status, k.want)
		}
	}
	watcher := dialMQTT(t, x.nodes[0], mqttOptions{id: "watcher", clean: true, brief: true})
	if ack, _ := watcher.Subscribe(t.Context(), &paho.Subscribe{Subscriptions: []paho.SubscribeOptions{{Topic: executionsOf("+") + "+/request/#"}}}); ack == nil || ack.Reasons[0] != 0x8F {
		t.Errorf("a subscription to the commands of all devices: %+v", ack)
	}
}

func (x *commanded) sdk(t *testing.T) {
	aws, n := tlstest.New(t), x.nodes[0]
	aws.IssueAs("thing", func(c *x509.Certificate) { c.Subject.CommonName = "AWS IoT Certificate" })
	succeeds(t, n, "device", "register", "_lock:1", "--certificate", aws.Path("thing.pem"))
	succeeds(t, n, "device", "logins", "required", "--force")
	testenv.Eventually(t, "the node wants credentials", func() bool {
		return publishes(t, x.ports[1], "--cafile", x.ca.Path("ca.pem"), "-i", "app", "-t", "devices/a/telemetry") != ""
	})
	as := func(program string, args ...string) string {
		out, _ := exec.CommandContext(t.Context(), program, append([]string{"-h", "localhost", "-p", x.ports[1], "-V", "5", "-q", "1", "-i", "_lock:1",
			"--cafile", x.ca.Path("ca.pem"), "--cert", aws.Path("thing.pem"), "--key", aws.Path("thing.key")}, args...)...).CombinedOutput() // it says what is refused
		return string(out)
	}
	listen := []string{"-t", executionsOf("valve") + "x/request/#", "-C", "1", "-W", "120"}
	report := []string{"-t", executionsOf("valve") + "x/response/json", "-m", `{"status":"SUCCEEDED"}`}
	wants(t, "another device's commands", as("mosquitto_sub", listen...), "denied")
	wants(t, "another device's result", as("mosquitto_pub", report...), "Not authorized")
	x.status(t, "valve", "x", "WAITING")
	site := filepath.Join(t.TempDir(), "site.yaml")
	if err := os.WriteFile(site, []byte("rules:\n  - {for: {device: '_lock:1'}, allow: [publish, subscribe], topics: '$aws/commands/things/valve/#'}\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	succeeds(t, n, "policy", "set", "site", site)
	wants(t, "with a policy", as("mosquitto_sub", listen...)+as("mosquitto_pub", report...), `{"a":1}`)
	x.status(t, "valve", "x", "SUCCEEDED")

	if _, err := os.Stat("testdata/aws/node_modules/aws-crt"); err != nil {
		testenv.Missing(t, "the SDKs are not installed: make test-deps installs them")
	}
	x.run(t, 0, 0, "send", "_lock:1", "before it came", "--id", "waited")
	device := exec.CommandContext(t.Context(), "node", "commands.mjs", x.ca.Path("ca.pem"), aws.Path("thing.pem"), aws.Path("thing.key"), x.ports[1], "_lock:1")
	var out strings.Builder
	device.Dir, device.Stdout, device.Stderr = "testdata/aws", &out, &out
	if err := device.Start(); err != nil {
		t.Fatal(err)
	}
	wants(t, "what waited", x.run(t, 0, 0, "show", "_lock:1", "waited", "--wait", "2m"), `{"format":"","got":"before it came"}`, "DONE")
	wants(t, "JSON", x.run(t, 2, 0, "send", "_lock:1", "[1]", "--id", "last", "--wait", "2m"), `{"format":"/json","got":"[1]"}`)
	if err := device.Wait(); err != nil {
		t.Errorf("the device: %v", err)
	}
	wants(t, "the device", out.String(), "last IN_PROGRESS accepted", "last SUCCEEDED accepted", "last FAILED rejected TerminalStateReached")
}
