package e2e

import (
	"errors"
	"fmt"
	"net"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
	"github.com/sluice-iot/sluice/internal/testing/tlstest"
)

func withCoAP(t testing.TB) func(*devcluster.Options) {
	return func(o *devcluster.Options) {
		var err error
		if o.CoAPPort, err = devcluster.FreePorts(2 * o.Nodes); err != nil {
			t.Fatal(err)
		}
	}
}

// libcoap runs a client of libcoap, and returns its output with the headers of all messages.
func libcoap(t *testing.T, library, url string, args ...string) string {
	out, _ := exec.CommandContext(t.Context(), "coap-client-"+library, append(append([]string{"-v", "6"}, args...), url)...).CombinedOutput()
	return string(out)
}

func coapPost(t *testing.T, url, payload string, args ...string) string {
	return libcoap(t, "openssl", url, append(args, "-m", "post", "-e", payload)...)
}

// udpRelay forwards the datagrams of one client. route names the target of a request, or "" to lose it; keep decides about a reply.
func udpRelay(t *testing.T, route func() string, keep func() bool) string {
	conn, err := net.ListenUDP("udp", &net.UDPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	go func() {
		var origin *net.UDPAddr
		for b := make([]byte, 2048); ; {
			n, from, err := conn.ReadFromUDP(b)
			if err != nil {
				return
			}
			if origin != nil && from.Port != origin.Port {
				if keep() {
					_, _ = conn.WriteTo(b[:n], origin)
				}
			} else if target := route(); target != "" {
				to, _ := net.ResolveUDPAddr("udp", target)
				origin = from
				_, _ = conn.WriteTo(b[:n], to)
			}
		}
	}()
	return conn.LocalAddr().String()
}

func wantReadingCount(t *testing.T, n *devcluster.Node, device string, want int) {
	t.Helper()
	testenv.Eventually(t, "the readings of "+device+" are served", func() error {
		got, err := readings(t.Context(), n, device)
		if err == nil && len(got) != want {
			t.Errorf("%s has %d readings, want %d", device, len(got), want)
		}
		return err
	})
}

func stdoutOf(t *testing.T, n *devcluster.Node, args ...string) string {
	t.Helper()
	stdout, stderr, code := try(t, append(args, "--api", n.URL())...)
	if code != 0 {
		t.Fatal(stderr)
	}
	return strings.TrimSpace(stdout)
}

const coapReading = `{"sensors":{"t":1}}`

func TestCoAPAndLoRaWAN(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("coap-client-openssl"); err != nil {
		testenv.Missing(t, "install libcoap3-bin")
	}
	ca := tlstest.New(t)
	ca.Issue("node", 2, "")
	ca.Issue("meter", 3, "")
	c := testcluster.Start(t, withShards(3), withCoAP(t), func(o *devcluster.Options) {
		o.Environ = append(o.Environ, "SLUICE_MQTT_TLS_CERT="+ca.Path("node.pem"), "SLUICE_MQTT_TLS_KEY="+ca.Path("node.key"))
	})
	n := c.Nodes()[1]
	key := stdoutOf(t, n, "device", "register", "keyed", "--psk")
	psk := []string{"-u", "keyed", "-k", key}
	t.Run("Formats", func(t *testing.T) { coapFormats(t, n) })
	t.Run("Mappings", func(t *testing.T) { coapMappings(t, n) })
	t.Run("Commands", func(t *testing.T) { coapCommands(t, n) })
	t.Run("Webhooks", func(t *testing.T) { lorawanWebhooks(t, n) })
	t.Run("LossAndKill", func(t *testing.T) { coapLossAndKill(t, c, psk) })
	t.Run("Credentials", func(t *testing.T) {
		coapCredentials(t, n, psk, []string{"-c", ca.Path("meter.pem"), "-j", ca.Path("meter.key"), "-n"})
	})
}

func coapMappings(t *testing.T, n *devcluster.Node) {
	post := func(url, payload, want string, args ...string) {
		t.Helper()
		if out := coapPost(t, url, payload, args...); !strings.Contains(out, "c:"+want) {
			t.Errorf("%s %s: want %s, got %s", url, payload, want, out)
		}
	}
	plain := "coap://" + n.CoAP
	post(plain+"/tanks/t1/up", `{"temp":21.5}`, "4.04")
	awaitCause(t, n, "t1", "unread_topic")
	err := clientOf(t, n).PutMapping(t.Context(), "tanks", []byte(`rules:
  - topic: tanks/{device}/up
  - {topic: devices/t2/telemetry, device: t2}
  - {topic: up, device: "{client}", payload: cbor}`))
	if err != nil {
		t.Fatal(err)
	}
	const inCBOR = "%a1%64temp%07"
	post(plain+"/tanks/t1/up", `{"temp":21.5}`, "2.04")
	post(plain+"/tanks/t1/up", inCBOR, "2.04")
	post(plain+"/devices/t2/telemetry", `{"temp":21.5}`, "2.04")
	post(plain+"/devices/t2/telemetry", coapReading, "2.04")
	post(plain+"/up", inCBOR, "4.00")
	post("coaps://"+n.CoAPS+"/up", inCBOR, "2.04", "-u", "t3", "-k", stdoutOf(t, n, "device", "register", "t3", "--psk"))
	post(plain+"/up?client=t4", "%a1", "2.04")
	for device, want := range map[string]int{"t1": 2, "t2": 2, "t3": 1} {
		wantReadingCount(t, n, device, want)
	}
	if r := awaitCause(t, n, "t4", "payload_refused"); !strings.Contains(r.Text, "invalid CBOR") {
		t.Errorf("got %+v", r)
	}
}

func coapFormats(t *testing.T, n *devcluster.Node) {
	url := "coap://" + n.CoAP + "/devices/f/telemetry"
	for format, payload := range map[string]string{"50": coapReading, "60": "%a1%67sensors%a1%61c%02", "110": `[{"n":"j","v":3,"t":-60}]`, "112": "%81%a2%00%61s%02%04"} {
		for range 2 {
			wants(t, format, coapPost(t, url+"?key=k"+format, payload, "-t", format), "c:2.04")
		}
	}
	wants(t, "invalid JSON", coapPost(t, url, `{"sensors":`), "c:4.00", "JSON")
	wantReadingCount(t, n, "f", 4)
	succeeds(t, n, "device", "suspend", "f")
	testenv.Eventually(t, "a suspended device is refused", func() bool { return strings.Contains(coapPost(t, url, coapReading), "c:4.01") })
}

func coapCommands(t *testing.T, n *devcluster.Node) {
	url, payload := "coap://"+n.CoAP+"/devices/door/commands", `{"note":"`+strings.Repeat("x", 500)+`"}`
	stdoutOf(t, n, "command", "send", "door", payload, "--id", "first")
	stdoutOf(t, n, "command", "send", "door", "{}", "--id", "second", "--at-most-once")
	fetch := func() string { return libcoap(t, "notls", url, "-v", "0") }
	for range 2 {
		wants(t, "unanswered command", fetch(), `"id":"first"`, `"payload":`+payload)
	}
	wants(t, "invalid report", coapPost(t, url+"/first", `{"status":"FINE"}`), "c:4.00", "InvalidRequest")
	wants(t, "report", coapPost(t, url+"/first", `{"status":"SUCCEEDED"}`), "c:2.04")
	succeeds(t, n, "command", "show", "first", "--wait", "10s")
	wants(t, "next command", fetch(), `"id":"second"`)
	if again := fetch(); strings.TrimSpace(again) != "" {
		t.Errorf("an at-most-once command came again: %s", again)
	}
}

func coapLossAndKill(t *testing.T, c *devcluster.Cluster, psk []string) {
	victim, other := c.Nodes()[0], c.Nodes()[1]
	var clients, committed sync.WaitGroup
	var killed atomic.Bool
	for i := range 6 { // no response of the first node arrives
		committed.Add(1)
		answered := sync.OnceFunc(committed.Done)
		relay := udpRelay(t, func() string { return map[bool]string{false: victim.CoAP, true: other.CoAP}[killed.Load()] },
			func() bool { defer answered(); return killed.Load() })
		clients.Go(func() {
			defer answered()
			wants(t, "retransmission", coapPost(t, fmt.Sprintf("coap://%s/devices/k%d/telemetry", relay, i), coapReading), "c:2.04")
		})
	}
	batch := "[" + strings.Repeat(coapReading+",", 39) + coapReading + "]"
	for url, target := range map[string]string{"coap://%s/devices/plain/telemetry": other.CoAP, "coaps://%s/devices/keyed/telemetry": other.CoAPS} {
		datagrams := 0
		keep := func() bool { datagrams++; return datagrams%7 != 3 && datagrams != 7 }
		relay := udpRelay(t, func() string { return map[bool]string{true: target}[keep()] }, keep)
		clients.Go(func() {
			wants(t, url, coapPost(t, fmt.Sprintf(url, relay), batch, append([]string{"-b", "256"}, psk...)...), "c:2.04")
		})
	}
	committed.Wait()
	err := victim.Kill()
	killed.Store(true)
	clients.Wait()
	if err := errors.Join(err, victim.Start(), victim.WaitReady(t.Context())); err != nil {
		t.Fatal(err)
	}
	for i := range 6 {
		wantReadingCount(t, victim, fmt.Sprint("k", i), 1)
	}
	wantReadingCount(t, victim, "plain", 40)
	wantReadingCount(t, victim, "keyed", 40)
}

func coapCredentials(t *testing.T, n *devcluster.Node, psk, certificate []string) {
	plain, secure := "coap://"+n.CoAP+"/devices/", "coaps://"+n.CoAPS+"/devices/"
	token := stdoutOf(t, n, "device", "register", "lamp", "--token")
	succeeds(t, n, "device", "register", "meter", "--certificate", certificate[1])
	succeeds(t, n, "device", "logins", "required", "--force")
	refused := func(url string, args ...string) {
		t.Helper()
		testenv.Eventually(t, url+" is refused", func() bool { return strings.Contains(coapPost(t, url, coapReading, args...), "c:4.01") })
	}
	refused(plain + "plain/telemetry")
	refused(secure+"meter/telemetry", "-n")
	wants(t, "token", coapPost(t, plain+"lamp/telemetry?token="+token, coapReading), "c:2.04")
	succeeds(t, n, "device", "suspend", "lamp")
	refused(plain + "lamp/telemetry?token=" + token)
	for device, args := range map[string][]string{"keyed": psk, "meter": certificate} {
		for _, library := range []string{"openssl", "gnutls"} {
			wants(t, device+" with "+library, libcoap(t, library, secure+device+"/telemetry", append(args, "-B", "30", "-m", "post", "-e", coapReading)...), "c:2.04")
		}
		wants(t, "own commands", libcoap(t, "openssl", secure+device+"/commands", args...), "c:2.05")
		wants(t, "another device", coapPost(t, secure+"door/telemetry", coapReading, args...), "c:4.03")
		wants(t, "another device's commands", libcoap(t, "openssl", secure+"door/commands", args...), "c:4.03")
		succeeds(t, n, "device", "suspend", device)
		refused(secure+device+"/telemetry", args...)
	}
	coapPost(t, secure+"nobody/telemetry", coapReading, "-B", "30", "-u", "nobody", "-k", psk[3])
	wants(t, "refusals", succeeds(t, n, "clients", "refusals", "nobody"), "--psk")
}
