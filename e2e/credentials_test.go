package e2e

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"math/big"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf16"

	"github.com/eclipse/paho.golang/paho"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
	"github.com/sluice-iot/sluice/internal/testing/tlstest"
	"github.com/sluice-iot/sluice/shard/device/credentials"
)

// TestDevicesAreRegisteredOnAnyNode: what one node is told, the others know at once.
func TestDevicesAreRegisteredOnAnyNode(t *testing.T) {
	testcluster.Simulate(t, testDevicesAreRegisteredOnAnyNode)
}

func testDevicesAreRegisteredOnAnyNode(t *testing.T) {
	c := testcluster.Start(t)
	first, last := c.Nodes()[0], c.Nodes()[2]
	ca := tlstest.New(t)
	ca.Issue("AWS IoT Certificate", 2, "")
	wants(t, "register", succeeds(t, first, "device", "register", "lamp-1", "--certificate", ca.Path("AWS IoT Certificate.pem"), "--note", "hall 4"), "lamp-1 has ")
	secret := filepath.Join(t.TempDir(), "password")
	if err := os.WriteFile(secret, []byte("hunter2\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	wants(t, "password", succeeds(t, first, "device", "register", "lamp-1", "--password-file", secret, "--expires", "48h"), "lamp-1 has password-")
	var made v1.Registered
	if err := json.Unmarshal([]byte(succeeds(t, first, "device", "register", "lamp-2", "--token", "--json")), &made); err != nil || made.Token == "" {
		t.Fatalf("%+v, %v", made, err)
	}
	table := succeeds(t, last, "device", "credentials")
	wants(t, "list", table, "lamp-1", "certificate", "hall 4", "password-", "lamp-2", made.Credential)
	if strings.Contains(table, made.Token) || strings.Contains(table, "hunter2") {
		t.Errorf("a secret is shown:\n%s", table)
	}
	succeeds(t, last, "device", "revoke", "lamp-2", made.Credential)
	succeeds(t, last, "device", "suspend", "lamp-1")
	wants(t, "after that", succeeds(t, first, "device", "credentials"), "revoked")
	wants(t, "the state", succeeds(t, first, "device", "health", "lamp-1"), "suspended")
	succeeds(t, last, "device", "activate", "lamp-1")
	succeeds(t, last, "device", "delete", "lamp-2")
	wants(t, "deleted", succeeds(t, first, "device", "credentials", "lamp-2"), "deleted", "none")

	failsInPart(t, first, "not found: lamp-3", "device", "suspend", "lamp-3")
	fails(t, first, "64 hexadecimal digits", "device", "register", "lamp-3", "--fingerprint", "12")
	fails(t, first, "not PEM", "device", "register", "lamp-3", "--certificate", secret)
	fails(t, first, "invalid device id", "device", "register", "a/b", "--token")
	fails(t, first, "has no credential", "device", "revoke", "lamp-1", "token-1")
}

// secured starts a cluster in which every node speaks TLS too, and says where.
func secured(t testing.TB, ca *tlstest.Authority, environ ...string) (*devcluster.Cluster, []string) {
	t.Helper()
	ca.Issue("node", 2, "", "localhost")
	var dir string
	c := testcluster.Start(t, func(o *devcluster.Options) {
		dir = o.Dir
		o.Environ = append(o.Environ, "SLUICE_CLUSTER_INIT_CLOSED=false") // the tests turn device logins on
		o.Environ = append(append(o.Environ, environ...), "SLUICE_MQTT_TLS_LISTEN=127.0.0.1:0", "SLUICE_MQTT_TLS_CERT="+ca.Path("node.pem"), "SLUICE_MQTT_TLS_KEY="+ca.Path("node.key"))
	})
	var ports []string
	for _, n := range c.Nodes() {
		log, err := os.ReadFile(filepath.Join(dir, n.ID+".log"))
		if err != nil {
			t.Fatal(err)
		}
		port := regexp.MustCompile(`mqtt listening.*127\.0\.0\.1:(\d+).*tls`).FindSubmatch(log)
		if port == nil {
			t.Fatalf("%s does not say where it speaks TLS", n.ID)
		}
		ports = append(ports, string(port[1]))
	}
	return c, ports
}

// publishes runs mosquitto_pub, which says why it is refused.
func publishes(t *testing.T, port string, args ...string) (refused string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "mosquitto_pub", append([]string{"-h", "localhost", "-p", port, "-q", "1", "-m", `{"sensors":{"t":1}}`}, args...)...)
	out, err := cmd.CombinedOutput()
	if err != nil || strings.Contains(string(out), "Not authorized") { // of one publish, which is no error
		return fmt.Sprintf("%s %v", strings.TrimSpace(string(out)), err)
	}
	return ""
}

// TestDevicesLogInWithWhatTheyHave: certificates of an authority that nobody here knows, tokens and passwords, on any
// node; a running fleet is learned first, and nobody is locked out.
func TestDevicesLogInWithWhatTheyHave(t *testing.T) {
	t.Parallel()
	ca, aws := tlstest.New(t), tlstest.New(t)
	c, ports := secured(t, ca)
	n := c.Nodes()[0]
	for i, name := range []string{"lamp", "other", "keeper"} { // as AWS issues them: all have one subject
		aws.IssueAs(name, func(x *x509.Certificate) {
			x.Subject.CommonName, x.SerialNumber = "AWS IoT Certificate", big.NewInt(int64(10+i))
		})
	}
	with := func(name, id string, more ...string) []string {
		return append([]string{"--cafile", ca.Path("ca.pem"), "--cert", aws.Path(name + ".pem"), "--key", aws.Path(name + ".key"), "-i", id, "-t", "devices/" + id + "/telemetry"}, more...)
	}
	plain := func(id string, more ...string) []string {
		return append([]string{"--cafile", ca.Path("ca.pem"), "-i", id, "-t", "devices/lamp-1/telemetry"}, more...)
	}
	check := func(what string, ok bool, port int, args []string) {
		t.Helper()
		if why := publishes(t, ports[port], args...); (why == "") != ok {
			t.Errorf("%s: refused %q, want it to work: %v", what, why, ok)
		}
	}
	keeper := dialMQTT(t, n, mqttOptions{id: "keeper"}) // a durable session from before, in which something waits
	keeper.subscribe("devices/keeper/commands", 1)
	_ = keeper.Disconnect(&paho.Disconnect{})
	send(t, c.Nodes(), "devices/keeper/commands", "kept", false)
	succeeds(t, n, "device", "register", "keeper", "--certificate", aws.Path("keeper.pem"))

	check("off: without anything", true, 0, plain("lamp-1"))
	succeeds(t, n, "device", "logins", "learn")
	testenv.Eventually(t, "all nodes learn", func() bool {
		return publishes(t, ports[2], with("lamp", "lamp-1")...) == "" && strings.Contains(succeeds(t, n, "device", "credentials"), "learned")
	})
	check("learned: without the certificate", false, 1, plain("lamp-1"))
	check("learning: a client without credentials", true, 1, plain("app"))
	var made v1.Registered
	if err := json.Unmarshal([]byte(succeeds(t, n, "device", "register", "lamp-2", "--token", "--json")), &made); err != nil {
		t.Fatal(err)
	}
	succeeds(t, n, "device", "logins", "required", "--force")
	testenv.Eventually(t, "all nodes want credentials", func() bool {
		return publishes(t, ports[1], plain("app")...) != "" && publishes(t, ports[2], plain("app")...) != ""
	})
	check("certificate", true, 1, with("lamp", "lamp-1"))
	check("certificate under another client id", true, 2, with("lamp", "app-7"))
	check("another certificate", false, 0, with("other", "lamp-1"))
	check("an unknown certificate", false, 0, with("other", "other"))
	check("the id of another device", false, 0, with("lamp", "lamp-2"))
	check("token", true, 1, plain("lamp-2", "-u", "?SDK=Test", "-P", made.Token))
	check("token and user name", true, 2, plain("app-9", "-u", "lamp-2", "-P", made.Token))
	check("token of another device", false, 1, plain("lamp-1", "-u", "lamp-1", "-P", made.Token))
	check("wrong password", false, 1, plain("lamp-2", "-u", "lamp-2", "-P", "guess"))

	site := filepath.Join(t.TempDir(), "site.yaml") // policies see the device, whatever its client id is
	if err := os.WriteFile(site, []byte("rules:\n  - {for: {device: lamp-1}, allow: connect, clients: app-*}\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	succeeds(t, n, "policy", "set", "site", site)
	check("policy: its own id and topic", true, 1, with("lamp", "lamp-1", "-V", "5"))
	check("policy: a client id that is allowed to the device", true, 2, with("lamp", "app-7", "-V", "5", "-t", "devices/lamp-1/telemetry"))
	check("policy: the topic of the client id", false, 2, with("lamp", "app-7", "-V", "5"))
	check("policy: a client id that is not allowed to another device", false, 0, plain("app-9", "-V", "5", "-u", "lamp-2", "-P", made.Token))
	check("policy: the token and the topic of its device", true, 0, plain("lamp-2", "-V", "5", "-P", made.Token, "-t", "devices/lamp-2/telemetry"))
	succeeds(t, n, "policy", "delete", "site")

	out, err := exec.CommandContext(t.Context(), "mosquitto_sub", append([]string{"-h", "localhost", "-p", ports[0], "-C", "1", "-W", "30", "-c", "-q", "1"}, "--cafile", ca.Path("ca.pem"),
		"--cert", aws.Path("keeper.pem"), "--key", aws.Path("keeper.key"), "-i", "keeper", "-t", "devices/keeper/commands")...).Output()
	if err != nil || !strings.Contains(string(out), "kept") {
		t.Errorf("what waited for the device since before it had credentials: %q, %v", out, err)
	}
}

// TestDeviceSDKsOfAWSConnectUnchanged: only host, port and the authority of the server are other ones. The device has the
// certificate that AWS gave it, and a name of AWS.
func TestDeviceSDKsOfAWSConnectUnchanged(t *testing.T) {
	t.Parallel()
	requireAWSSDKs(t)
	ca, aws := tlstest.New(t), tlstest.New(t)
	c, ports := sharing(t, ca) // where they find it behind a firewall
	aws.IssueAs("thing", func(x *x509.Certificate) { x.Subject.CommonName = "AWS IoT Certificate" })
	n := c.Nodes()[2]
	succeeds(t, n, "device", "register", "_lamp:1", "--certificate", aws.Path("thing.pem"))
	succeeds(t, n, "device", "logins", "required", "--force")
	testenv.Eventually(t, "all nodes want credentials", func() bool {
		return !slices.ContainsFunc(ports, func(port string) bool {
			return publishes(t, port, "--cafile", ca.Path("ca.pem"), "-i", "app", "-t", "devices/a/telemetry") == ""
		})
	})
	cmd := exec.CommandContext(t.Context(), "node", "sdk.mjs", ca.Path("ca.pem"), aws.Path("thing.pem"), aws.Path("thing.key"), ports[0], ports[1])
	cmd.Dir = "testdata/aws"
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	testenv.Eventually(t, "the readings of both are stored", func() error {
		stored, err := readings(t.Context(), n, "_lamp:1")
		if err != nil {
			return err
		}
		return testenv.Expect(len(stored) == 2)
	})
}

// TestDevicesThatAreTurnedOutLeaveEveryNode within 5 s, whichever of their client ids is connected where, and come in
// no more; the credential that was not revoked goes on.
func TestDevicesThatAreTurnedOutLeaveEveryNode(t *testing.T) {
	testcluster.Simulate(t, testDevicesThatAreTurnedOutLeaveEveryNode)
}

func testDevicesThatAreTurnedOutLeaveEveryNode(t *testing.T) {
	ca, aws := tlstest.New(t), tlstest.New(t)
	c, ports := secured(t, ca)
	n := c.Nodes()[0]
	shows := func(name string) *tls.Config {
		aws.Issue(name, int64(len(name)), "")
		conf := ca.Client("")
		conf.Certificates = aws.Client(name).Certificates
		return conf
	}
	old, renewed := shows("old"), shows("renewed")
	for _, id := range []string{"lamp-1", "lamp-2", "lamp-3"} {
		succeeds(t, n, "device", "register", id, "--certificate", aws.Path("old.pem"))
	}
	succeeds(t, n, "device", "register", "lamp-1", "--certificate", aws.Path("renewed.pem"))
	succeeds(t, n, "device", "logins", "required")
	var nc *tls.Conn
	enter := func(port, id string, conf *tls.Config) *tls.Conn {
		t.Helper()
		testenv.Eventually(t, id+" is let in", func() (ok bool) {
			var err error
			nc, err = connect(port, id, conf)
			return err == nil
		})
		t.Cleanup(func() { _ = nc.Close() })
		return nc
	}
	ends := func(what string, nc *tls.Conn, want bool) {
		t.Helper()
		wait := time.Second
		if want {
			wait = 5 * time.Second
		}
		_ = nc.SetReadDeadline(time.Now().Add(wait))
		_, err := nc.Read(make([]byte, 1))
		if ended := !errors.Is(err, os.ErrDeadlineExceeded); ended != want {
			t.Errorf("%s: ended %v, want %v", what, ended, want)
		}
	}
	testenv.Eventually(t, "all nodes want credentials", func() bool {
		return !slices.ContainsFunc(ports, func(port string) bool {
			nc, err := connect(port, "app", ca.Client(""))
			return err == nil && nc.Close() == nil
		})
	})
	with, goesOn := enter(ports[1], "lamp-1", old), enter(ports[2], "app-7", renewed) // lamp-1 as well, with its session in another shard
	succeeds(t, n, "device", "revoke", "lamp-1", credentials.OfCertificate(old.Certificates[0].Certificate[0]).Digest.String())
	ends("revoked", with, true)
	ends("the other credential", goesOn, false)
	succeeds(t, n, "device", "suspend", "lamp-1")
	ends("suspended", goesOn, true)

	waiting := enter(ports[0], "lamp-2", old)
	succeeds(t, n, "device", "delete", "lamp-2")
	ends("deleted", waiting, true)
	fails(t, n, "has no session", "clients", "show", "lamp-2")
	for id, conf := range map[string]*tls.Config{"lamp-1": renewed, "lamp-2": old} {
		for _, port := range ports {
			if nc, err := connect(port, id, conf); err == nil {
				t.Errorf("%s is let in again", id)
				_ = nc.Close()
			}
		}
	}
	succeeds(t, n, "device", "activate", "lamp-1")
	enter(ports[0], "lamp-1", renewed)

	brief := shows("brief")
	succeeds(t, n, "device", "register", "lamp-4", "--certificate", aws.Path("brief.pem"))
	expiring, staying := enter(ports[1], "lamp-4", brief), enter(ports[2], "lamp-3", old)
	succeeds(t, n, "device", "register", "lamp-4", "--certificate", aws.Path("brief.pem"), "--expires", "3s")
	_ = expiring.SetReadDeadline(time.Now().Add(time.Minute))
	if _, err := expiring.Read(make([]byte, 1)); errors.Is(err, os.ErrDeadlineExceeded) {
		t.Error("the connection outlives its credential")
	}
	ends("a credential that has not expired", staying, false)
}

// TestAFleetIsImported from what AWS exports, whatever single lines are worth; once more it goes on where it was.
func TestAFleetIsImported(t *testing.T) { testcluster.Simulate(t, testAFleetIsImported) }

func testAFleetIsImported(t *testing.T) {
	c := testcluster.Start(t)
	n := c.Nodes()[1]
	dir := t.TempDir()
	fleet, refused := filepath.Join(dir, "fleet.csv"), filepath.Join(dir, "refused.csv")
	var b strings.Builder
	b.WriteString("thingName;certificateId;expires;note\n")
	for i := range 1000 {
		fmt.Fprintf(&b, "_thing:%d;%s;2099-12-31;\"hall; %d\"\n", i, credentials.OfCertificate([]byte{byte(i), byte(i >> 8)}).Digest, i%7)
	}
	b.WriteString("a/b;" + strings.Repeat("0", 64) + ";;\nlamp;12;;\nlamp;" + strings.Repeat("0", 64) + ";tomorrow;\n")
	if err := os.WriteFile(fleet, []byte(b.String()), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(fleet+".sluice-devices", []byte(`{"Line":401,"Registered":400}`), 0o600); err != nil { // as if it had been interrupted
		t.Fatal(err)
	}
	stdout, stderr, code := try(t, "device", "import", fleet, "--api", "http://"+n.HTTP)
	if code != 1 || !strings.Contains(stdout, "1000 devices registered, 3 lines rejected") || !strings.Contains(stderr, "tomorrow") {
		t.Fatalf("exit code %d, stdout %q, stderr %q", code, stdout, stderr)
	}
	count := func() int { return strings.Count(succeeds(t, n, "device", "credentials", "--limit", "0"), "_thing:") }
	if got := count(); got != 600 {
		t.Errorf("%d devices after the rest, want 600", got)
	}
	stdout, stderr, code = try(t, "device", "import", fleet, "--refused", refused, "--api", "http://"+n.HTTP)
	if got := count(); code != 1 || got != 1000 {
		t.Errorf("exit code %d, %d devices, want 1000; stdout %q, stderr %q", code, got, stdout, stderr)
	}
	if list, err := os.ReadFile(refused); err != nil || strings.Count(string(list), "\n") != 4 || !strings.Contains(string(list), "1003,") {
		t.Errorf("refused lines: %v\n%s", err, list)
	}
	wants(t, "one of them", succeeds(t, n, "device", "credentials", "_thing:8"), "2099-12-31", "hall; 1")
}

// TestAFleetGetsItsCertificatesThoughTheImportIsKilled: the file is one that Excel has saved. Each device has one key in the
// end, which belongs to what the cluster knows, and a third run changes nothing.
func TestAFleetGetsItsCertificatesThoughTheImportIsKilled(t *testing.T) {
	t.Parallel()
	const devices = 3000
	n, dir := testcluster.Start(t).Nodes()[1], t.TempDir()
	fleet, certs := filepath.Join(dir, "fleet.txt"), filepath.Join(dir, "certs")
	text := "Lamps of Bonn\t\r\n\r\nDevice ID\tSite\r\n"
	for i := range devices {
		text += fmt.Sprintf("lamp-%d\t\"hall \"\"%d\"\"\"\r\n", i, i%7)
	}
	text += "\t\r\nlamp-7\thall\r\n"
	b := []byte{0xff, 0xfe}
	for _, unit := range utf16.Encode([]rune(text)) {
		b = append(b, byte(unit), byte(unit>>8))
	}
	if err := os.WriteFile(fleet, b, 0o600); err != nil {
		t.Fatal(err)
	}
	succeeds(t, n, "cert", "authority", "create")
	args := []string{"device", "import", fleet, "--certificates", certs, "--api", "http://" + n.HTTP}
	cmd := exec.CommandContext(t.Context(), binary, args...)
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	testenv.Eventually(t, "some devices have their certificates", func() error {
		_, err := os.Stat(fleet + ".sluice-devices")
		return err
	})
	_ = cmd.Process.Kill()
	_ = cmd.Wait() // it was killed
	for run, want := range []string{"resuming after line", ""} {
		stdout, stderr, code := try(t, args...)
		if code != 1 || !strings.Contains(stdout, fmt.Sprintf("%d devices registered, 1 lines rejected", devices)) || !strings.Contains(stderr, "lamp-7 already appears on line 11") || !strings.Contains(stderr, want) {
			t.Fatalf("run %d: exit code %d, stdout %q, stderr %q", run+2, code, stdout, stderr)
		}
	}
	known := map[string]bool{}
	for line := range strings.Lines(succeeds(t, n, "device", "credentials", "--limit", "0", "--json")) {
		var d v1.DeviceCredentials
		if err := json.Unmarshal([]byte(line), &d); err != nil {
			t.Fatal(err)
		}
		for _, c := range d.Credentials {
			known[d.Device+" "+c.Name] = true
		}
	}
	for i := range devices {
		id := fmt.Sprintf("lamp-%d", i)
		pair, err := tls.LoadX509KeyPair(filepath.Join(certs, id+".pem"), filepath.Join(certs, id+".key"))
		if err != nil {
			t.Fatal(err)
		}
		if !known[id+" "+credentials.OfCertificate(pair.Leaf.Raw).Digest.String()] {
			t.Errorf("the cluster does not know the certificate of %s", id)
		}
	}
}
