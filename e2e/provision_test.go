package e2e

import (
	"bytes"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json"
	"fmt"
	"io"
	"math/big"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/features/identity/provision"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
	"github.com/sluice-iot/sluice/internal/testing/tlstest"
)

const lampTemplate = `Parameters:
  SerialNumber: {Type: String}
Resources:
  thing:
    Type: AWS::IoT::Thing
    Properties:
      ThingName: {"Fn::Join": ["", [lamp-, {Ref: SerialNumber}]]}
      ThingGroups: [lamps]
      AttributePayload: {serial: {Ref: SerialNumber}}
  certificate:
    Type: AWS::IoT::Certificate
    Properties: {CertificateId: {Ref: "AWS::IoT::Certificate::Id"}}
DeviceConfiguration: {url: "https://example.net"}
`

// issuing starts a cluster that speaks TLS, has an authority and lets lamps in that have a claim.
func issuing(t *testing.T, ca *tlstest.Authority) (*devcluster.Cluster, []string) {
	t.Helper()
	c, ports := secured(t, ca)
	n, file := c.Nodes()[0], filepath.Join(t.TempDir(), "lamps.yaml")
	if err := os.WriteFile(file, []byte(lampTemplate), 0o600); err != nil {
		t.Fatal(err)
	}
	succeeds(t, n, "cert", "authority", "create")
	succeeds(t, n, "template", "set", "lamps", file)
	succeeds(t, n, "device", "logins", "required")
	testenv.Eventually(t, "all nodes want credentials", func() bool {
		return !slices.ContainsFunc(ports, func(port string) bool {
			return publishes(t, port, "--cafile", ca.Path("ca.pem"), "-i", "app", "-t", "devices/a/telemetry") == ""
		})
	})
	return c, ports
}

// newClaim makes one for lamps.
func newClaim(t *testing.T, n *devcluster.Node, args ...string) (code, name string) {
	t.Helper()
	stdout, stderr, exit := try(t, append([]string{"claim", "create", "lamps", "--api", "http://" + n.HTTP}, args...)...)
	if exit != 0 {
		t.Fatal(stderr)
	}
	return strings.TrimSpace(stdout), strings.Fields(stderr)[1]
}

// sh runs commands as a device would, and returns what they print.
func sh(t *testing.T, dir, script string, environ ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "bash", "-ec", script)
	cmd.Dir, cmd.Env = dir, append(os.Environ(), environ...)
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", script, err, out)
	}
	return string(out)
}

// TestADeviceComesInWithCurlAndOpenSSL: one request, and it logs in on every node. A claim opens nothing else, and ends.
func TestADeviceComesInWithCurlAndOpenSSL(t *testing.T) {
	t.Parallel()
	ca := tlstest.New(t)
	c, ports := issuing(t, ca)
	n, dir := c.Nodes()[1], t.TempDir()
	qr, name := newClaim(t, n, "--expires", "5m", "--devices", "1")
	environ := []string{"CODE=" + qr, "NODE=http://" + c.Nodes()[2].HTTP}
	sh(t, dir, `openssl req -new -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj / -keyout lamp.key -out lamp.csr
		for again in 1 2; do curl -sS --fail-with-body -H "Authorization: Bearer $CODE" --data-binary @lamp.csr "$NODE/api/v1/provision?SerialNumber=7" -o lamp.pem; done
		openssl x509 -in lamp.pem -noout -checkend 86400; grep -q "^device: lamp-7$" lamp.pem; grep -q "^url: https://example.net$" lamp.pem`, environ...)
	device := func(port string) string {
		return publishes(t, port, "--cafile", ca.Path("ca.pem"), "--cert", filepath.Join(dir, "lamp.pem"), "--key", filepath.Join(dir, "lamp.key"), "-i", "lamp-7", "-t", "devices/lamp-7/telemetry")
	}
	for _, port := range ports {
		if why := device(port); why != "" {
			t.Errorf("the device is refused on port %s: %s", port, why)
		}
	}
	wants(t, "attributes", succeeds(t, n, "device", "attributes", "get", "lamp-7"), "fleet.group", "lamps", "fleet.serial")
	wants(t, "claims", succeeds(t, n, "claim", "list"), name, "1 of 1")

	refused := func(serial, code, want string) {
		t.Helper()
		out := sh(t, dir, `curl -sS -H "Authorization: Bearer $CODE" --data-binary @lamp.csr "$NODE/api/v1/provision?SerialNumber=$SERIAL"`, append(environ, "CODE="+code, "SERIAL="+serial)...)
		wants(t, "the answer for "+serial, out, want)
	}
	refused("8", qr, "has reached its limit of 1 devices")
	refused("7", qr, "a claim cannot take it over")
	refused("8", qr+"x", "revoked or is incomplete")
	second, _ := newClaim(t, n, "--name", "second")
	succeeds(t, n, "claim", "revoke", "second")
	refused("8", second, "was revoked")
	fails(t, n, "template \"pumps\" does not exist", "claim", "create", "pumps")

	// Over MQTT a claim may ask for certificates, and do nothing else.
	third, _ := newClaim(t, n)
	for topic, want := range map[string]string{"devices/lamp-7/telemetry": "Not authorized", "$aws/certificates/create/json": ""} {
		if why := publishes(t, ports[0], "--cafile", ca.Path("ca.pem"), "-V", "5", "-i", "lamp-7", "-u", "x", "-P", third, "-t", topic); !strings.Contains(why, want) || want == "" && why != "" {
			t.Errorf("%s with a claim: %q, want %q", topic, why, want)
		}
	}
	if why := device(ports[0]); why != "" {
		t.Errorf("the device is refused after a claim had its client id: %s", why)
	}
}

// textWriter calls a function when a program prints a text.
type textWriter struct {
	text string
	do   func()
}

func onText(text string, do func()) io.Writer { return textWriter{text, do} }

func (w textWriter) Write(b []byte) (int, error) {
	if strings.Contains(string(b), w.text) {
		w.do()
	}
	return len(b), nil
}

// TestTheManualOfProvisioningWorksAsItIsWritten: the template and the commands of the page are run as they are there. The
// device renews its certificate, and who has not done so in time is named.
func TestTheManualOfProvisioningWorksAsItIsWritten(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile("../docs/guides/security/provisioning.md")
	if err != nil {
		t.Fatal(err)
	}
	ca, dir := tlstest.New(t), t.TempDir()
	c, ports := sharing(t, ca)
	n, file := c.Nodes()[0], filepath.Join(dir, "lamps.yaml")
	_, template, _ := strings.Cut(string(page), "```yaml\n")
	template, _, _ = strings.Cut(template, "```")
	if err := os.WriteFile(file, []byte(template), 0o600); err != nil {
		t.Fatal(err)
	}
	succeeds(t, n, "cert", "authority", "create")
	succeeds(t, n, "template", "set", "lamps", file)
	succeeds(t, n, "device", "logins", "required")
	code, _ := newClaim(t, n, "--expires", "5m", "--devices", "1")
	commands := regexp.MustCompile(`(?m)^    ((?:openssl|curl) (?:.*\\\n)*.*)$`).FindAllStringSubmatch(string(page), -1)
	if len(commands) != 3 {
		t.Fatalf("the page has the commands %q", commands)
	}
	if err := os.Symlink(ca.Path("ca.pem"), filepath.Join(dir, "ca.pem")); err != nil {
		t.Fatal(err)
	}
	environ := []string{"CODE=" + code}
	on := func(port, command string) string {
		return strings.ReplaceAll(command, "https://NODE:8080", "https://localhost:"+port)
	}
	request := commands[0][1]
	sh(t, dir, request+"\n"+on(ports[1], commands[1][1]), environ...)
	comes := func(port, name, key string) {
		t.Helper()
		if why := publishes(t, port, "--cafile", ca.Path("ca.pem"), "--cert", filepath.Join(dir, name+".pem"), "--key", filepath.Join(dir, key+".key"), "-i", "lamp-7", "-t", "devices/lamp-7/telemetry"); why != "" {
			text, _ := os.ReadFile(filepath.Join(dir, name+".pem"))
			t.Errorf("with %s.pem it is refused: %s\n%s", name, why, text)
		}
	}
	comes(ports[2], "lamp", "lamp")
	sh(t, dir, strings.ReplaceAll(request, "lamp.", "next.")+"\n"+on(ports[0], commands[2][1]), environ...)
	comes(ports[1], "next", "next")
	comes(ports[0], "lamp", "lamp") // for a week

	succeeds(t, n, "device", "register", "lamp-8", "--token", "--json", "--expires", "3s")
	wants(t, "expiring", succeeds(t, n, "device", "credentials", "--expires", "30d"), "lamp-8")
	testenv.Eventually(t, "the status names the device that cannot log in any more", func() bool {
		stdout, _, _ := try(t, "status", "--api", "http://"+c.Nodes()[1].HTTP)
		return strings.Contains(stdout, "lamp-8")
	})
}

// TestADeviceBuiltForAWSComesInUnchanged: with the certificate of its fleet, by AWS's own SDK, and renews its certificate.
func TestADeviceBuiltForAWSComesInUnchanged(t *testing.T) {
	requireAWSSDKs(t)
	ca, aws := tlstest.New(t), tlstest.New(t)
	c, ports := issuing(t, ca)
	n, dir := c.Nodes()[0], t.TempDir()
	aws.Issue("AWS IoT Certificate", 2, "")
	newClaim(t, n, "--name", "fleet", "--certificate", aws.Path("AWS IoT Certificate.pem"))
	sh(t, dir, `openssl req -new -newkey rsa:2048 -nodes -subj /CN=whatever -keyout own.key -out own.csr`)
	cmd := exec.CommandContext(t.Context(), "node", append([]string{"provision.mjs", ca.Path("ca.pem"), aws.Path("AWS IoT Certificate.pem"), aws.Path("AWS IoT Certificate.key"),
		filepath.Join(dir, "own.csr"), filepath.Join(dir, "own.key")}, ports...)...)
	cmd.Dir = "testdata/aws"
	killed, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	var out bytes.Buffer
	cmd.Stdout = io.MultiWriter(&out, onText("kill the first node", func() {
		if err := n.Kill(); err != nil {
			t.Error(err)
		}
		_, _ = killed.Write([]byte("killed\n")) // or it has ended, with a reason
	}))
	if err := cmd.Run(); err != nil {
		t.Fatalf("%v\n%s", err, out.String())
	}
	n = c.Nodes()[1]
	wants(t, "what is refused", out.String(), "400 InvalidRequest: ThingName: the parameter SerialNumber is missing", "403 AccessDenied: claim fleet is for template lamps")
	var fleet v1.Claim
	if err := json.Unmarshal([]byte(succeeds(t, n, "claim", "list", "--json")), &fleet); err != nil || fleet.Brought != 3 {
		t.Errorf("the claim has brought in %d devices, want 3; %v", fleet.Brought, err)
	}
	var once v1.DeviceCredentials
	if err := json.Unmarshal([]byte(succeeds(t, n, "device", "credentials", "lamp-3", "--json")), &once); err != nil || len(once.Credentials) != 1 {
		t.Errorf("a device that was cut off has the credentials %+v, %v", once, err)
	}
	var lamp v1.DeviceCredentials
	if err := json.Unmarshal([]byte(succeeds(t, n, "device", "credentials", "lamp-1", "--json")), &lamp); err != nil || len(lamp.Credentials) != 2 {
		t.Fatalf("%+v, %v", lamp, err)
	}
	if old, now := lamp.Credentials[0].Expires, lamp.Credentials[1].Expires; old == nil || now == nil || now.Time().Sub(old.Time()).Hours() < 24*365 {
		t.Errorf("the old certificate ends at %v, the new one at %v: want a week from now, and years", old, now)
	}
}

// TestARegistrationIsRepeatedAfterItsNodeWasKilled: with the same token, on another node, it is the same device, and
// counts once.
func TestARegistrationIsRepeatedAfterItsNodeWasKilled(t *testing.T) {
	t.Parallel()
	ca := tlstest.New(t)
	c, _ := issuing(t, ca)
	n, victim := c.Nodes()[0], c.Nodes()[2]
	const devices = 30
	code, _ := newClaim(t, n, "--name", "factory", "--devices", fmt.Sprint(devices))
	environ := []string{"CODE=" + code}
	ask := func(at *devcluster.Node, path, body string) string {
		return sh(t, t.TempDir(), `curl -sS -m 20 -H "Authorization: Bearer $CODE" -d "$BODY" "$URL" || true`, append(environ, "URL=http://"+at.HTTP+path, "BODY="+body)...)
	}
	bodies := make([]string, devices)
	for i := range bodies {
		var issued provision.Issued
		if out := ask(victim, "/api/v1/provision/certificates", "{}"); json.Unmarshal([]byte(out), &issued) != nil || issued.Token == "" {
			t.Fatal(out)
		}
		bodies[i] = fmt.Sprintf(`{"certificateOwnershipToken":%q,"parameters":{"SerialNumber":"%d"}}`, issued.Token, i)
	}
	done := make(chan int)
	for i, body := range bodies {
		go func() {
			ask(victim, "/api/v1/provision", body)
			done <- i
		}()
	}
	<-done // some have an answer, some are under way
	if err := victim.Kill(); err != nil {
		t.Fatal(err)
	}
	for range devices - 1 {
		<-done
	}
	for i, body := range bodies {
		var got provision.Registered
		testenv.Eventually(t, fmt.Sprintf("lamp-%d is in", i), func() bool {
			return json.Unmarshal([]byte(ask(n, "/api/v1/provision", body)), &got) == nil && got.Device == fmt.Sprintf("lamp-%d", i)
		})
	}
	wants(t, "claims", succeeds(t, n, "claim", "list"), fmt.Sprintf("%d of %d", devices, devices))
}

// TestDevicesOfAFactoryComeInByATemplate: the first connection makes the device, with what the certificate says. It can
// have a second certificate beside the first one.
func TestDevicesOfAFactoryComeInByATemplate(t *testing.T) {
	t.Parallel()
	ca, factory := tlstest.New(t), tlstest.New(t)
	c, ports := secured(t, ca)
	n, file := c.Nodes()[1], filepath.Join(t.TempDir(), "factory.yaml")
	const template = `Parameters:
  AWS::IoT::Certificate::SerialNumber: {Type: String}
  AWS::IoT::Certificate::Organization: {Type: String, Default: unknown}
Resources:
  thing:
    Type: AWS::IoT::Thing
    Properties:
      ThingName: {"Fn::Join": ["", [lamp-, {Ref: "AWS::IoT::Certificate::SerialNumber"}]]}
      ThingGroups: [factory]
      AttributePayload: {maker: {Ref: "AWS::IoT::Certificate::Organization"}}
`
	if err := os.WriteFile(file, []byte(template), 0o600); err != nil {
		t.Fatal(err)
	}
	fails(t, n, "template \"factory\" does not exist", "ca", "add", factory.Path("ca.pem"), "--name", "factory", "--template", "factory")
	succeeds(t, n, "template", "set", "factory", file)
	succeeds(t, n, "ca", "add", factory.Path("ca.pem"), "--name", "factory", "--template", "factory")
	fails(t, n, "used by CA factory", "template", "delete", "factory")
	succeeds(t, n, "device", "logins", "required")
	for i, serial := range []string{"7", "7", "", "7"} {
		factory.IssueAs(fmt.Sprint("c", i), func(x *x509.Certificate) {
			x.SerialNumber, x.Subject = big.NewInt(int64(10+i)), pkix.Name{CommonName: "Lamp", SerialNumber: serial, Organization: []string{"Bonn"}}
		})
	}
	wants(t, "ca test", succeeds(t, n, "ca", "test", factory.Path("c0.pem")), "lamp-7 (template factory")
	fails(t, n, "SerialNumber is missing", "ca", "test", factory.Path("c2.pem"))
	comes := func(cert, port, id string) string {
		return publishes(t, port, "--cafile", ca.Path("ca.pem"), "--cert", factory.Path(cert+".pem"), "--key", factory.Path(cert+".key"), "-i", id, "-t", "devices/lamp-7/telemetry")
	}
	testenv.Eventually(t, "all nodes want credentials", func() bool {
		return !slices.ContainsFunc(ports, func(port string) bool {
			return publishes(t, port, "--cafile", ca.Path("ca.pem"), "-i", "app", "-t", "devices/a/telemetry") == ""
		})
	})
	for i, cert := range []string{"c0", "c1", "c0", "c1", "c0"} { // the first one under an id of its own, as firmware has it
		if why := comes(cert, ports[i%3], []string{"app-7", "lamp-7"}[min(i, 1)]); why != "" {
			t.Errorf("connection %d, with %s: %s", i, cert, why)
		}
	}
	wants(t, "attributes", succeeds(t, n, "device", "attributes", "get", "lamp-7"), "fleet.group", "factory", "fleet.maker", "Bonn")
	wants(t, "credentials", succeeds(t, n, "device", "credentials", "lamp-7"), "authority factory")
	if why := comes("c2", ports[0], "gateway"); !strings.Contains(why, "bad user name") {
		t.Errorf("a certificate without a serial number: %q", why)
	}
	wants(t, "refusals", succeeds(t, n, "clients", "refusals"), "SerialNumber is missing", "sluice template set")
	eventuallyPrints(t, n, "audit --action enroll-certificate", "lamp-7", "authority/factory")

	succeeds(t, n, "device", "suspend", "lamp-7")
	before := succeeds(t, n, "device", "credentials", "lamp-7")
	if why := comes("c3", ports[0], "lamp-7"); why == "" || succeeds(t, n, "device", "credentials", "lamp-7") != before {
		t.Errorf("a suspended device has enrolled a further certificate: %q", why)
	}
}
