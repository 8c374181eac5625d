package e2e

import (
	"bytes"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"math/big"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/broker/awsiot"
	"github.com/sluice-iot/sluice/internal/lib/tcp"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
	"github.com/sluice-iot/sluice/internal/testing/tlstest"
)

func requireAWSSDKs(t *testing.T) {
	t.Helper()
	if _, err := os.Stat("testdata/aws/node_modules/aws-iot-device-sdk-v2"); err != nil {
		testenv.Missing(t, "the AWS SDKs are not installed: run make test-deps")
	}
}

// awsLists are what the aws tool prints of two things with a certificate each, one of them not active.
func awsLists(t *testing.T, thing, certificate, other string) string {
	t.Helper()
	dir := t.TempDir()
	const arn = "arn:aws:iot:eu-west-1:123456789012:"
	for name, text := range map[string]string{
		"list-things.json": fmt.Sprintf(`{"things":[{"thingName":%q,"thingTypeName":"lamp","attributes":{"site":"Bonn"},"version":1},{"thingName":"lamp-2","attributes":{},"version":1}]}`, thing),
		"list-certificates.json": fmt.Sprintf(`{"certificates":[{"certificateId":%q,"status":"ACTIVE","creationDate":1573002340.451},
			{"certificateId":%q,"status":"REVOKED","creationDate":1573002340.451}]}`, certificate, other),
		"list-policies.json":                       `{"policies":[{"policyName":"lamps","policyArn":"` + arn + `policy/lamps"}]}`,
		"list-thing-groups.json":                   `{"thingGroups":[]}`,
		"list-thing-types.json":                    `{"thingTypes":[{"thingTypeName":"lamp"}]}`,
		"list-thing-principals=" + thing + ".json": `{"principals":["` + arn + `cert/` + certificate + `"]}`,
		"list-thing-principals=lamp-2.json":        `{"principals":["` + arn + `cert/` + other + `"]}`,
		"list-targets-for-policy=lamps.json":       `{"targets":["` + arn + `cert/` + certificate + `"]}`,
		"get-policy=lamps.json": `{"policyName":"lamps","policyDocument":"{\"Statement\":[{\"Effect\":\"Allow\",\"Action\":\"iot:Connect\",\"Resource\":\"*\"},` +
			`{\"Effect\":\"Allow\",\"Action\":[\"iot:Publish\",\"iot:Subscribe\",\"iot:Receive\"],\"Resource\":\"*\"}]}","defaultVersionId":"1"}`,
		"list-things.names": thing + "\nlamp-2\n", "list-policies.names": "lamps\n", "list-thing-groups.names": "None\n",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

// TestAFleetOfAWSMovesIn goes the way of docs/guides/aws-iot.md: the lists are saved by the script, imported, and the devices
// come with the certificates, SDKs and topics that they have.
func TestAFleetOfAWSMovesIn(t *testing.T) {
	requireAWSSDKs(t)
	const thing = "_lamp:1"
	ca, aws := tlstest.New(t), tlstest.New(t)
	c, ports := secured(t, ca)
	n := c.Nodes()[0]
	id := func(name string, serial int64) string {
		aws.IssueAs(name, func(x *x509.Certificate) {
			x.Subject.CommonName, x.SerialNumber = "AWS IoT Certificate", big.NewInt(serial)
		})
		return awsiot.CertificateID(aws.Client(name).Certificates[0].Certificate[0])
	}
	lists := awsLists(t, thing, id("thing", 2), id("other", 3))

	saved := filepath.Join(t.TempDir(), "aws-fleet")
	script, stderr, code := try(t, "aws", "script")
	if code != 0 {
		t.Fatal(stderr)
	}
	tool, err := filepath.Abs("testdata/aws/bin")
	if err != nil {
		t.Fatal(err)
	}
	save := exec.CommandContext(t.Context(), "sh", "-s", saved)
	save.Stdin, save.Env = strings.NewReader(script), append(os.Environ(), "AWS_LISTS="+lists, "PATH="+tool+":"+os.Getenv("PATH"))
	if out, err := save.CombinedOutput(); err != nil {
		t.Fatalf("the script: %v\n%s", err, out)
	}

	dry, stderr, code := try(t, "aws", "import", saved, "--dry-run")
	wants(t, "dry run", dry, "2 devices, 1 certificates, 1 policies", "is REVOKED")
	if code != 0 || strings.Contains(succeeds(t, n, "device", "credentials"), thing) {
		t.Fatalf("a dry run changes the cluster: %d %s", code, stderr)
	}
	imports := func(want string) {
		t.Helper()
		out, stderr, code := try(t, "aws", "import", saved, "--api", "http://"+n.HTTP)
		if code != 0 || !strings.Contains(out, want) {
			t.Fatalf("exit code %d, %s, want %q in\n%s", code, stderr, want, out)
		}
	}
	imports("1 certificates registered, 0 already present, 0 revoked; attributes of 1 devices set")
	imports("0 certificates registered, 1 already present, 0 revoked; attributes of 0 devices set")
	wants(t, "attributes", succeeds(t, n, "device", "attributes", "get", thing), "fleet.site", "Bonn", "fleet.thing_type", "fleet.policy")
	wants(t, "policies", succeeds(t, n, "policy", "list"), "aws-lamps", "dry run")

	succeeds(t, n, "device", "logins", "required", "--force")
	testenv.Eventually(t, "all nodes want credentials", func() bool {
		return !slices.ContainsFunc(ports, func(port string) bool {
			return publishes(t, port, "--cafile", ca.Path("ca.pem"), "-i", "app", "-t", "devices/a/telemetry") == ""
		})
	})
	cmd := exec.CommandContext(t.Context(), "node", "fleet.mjs", ca.Path("ca.pem"), aws.Path("thing.pem"), aws.Path("thing.key"), ports[0], ports[1], thing)
	cmd.Dir = "testdata/aws"
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}

	var made v1.Registered
	if err := json.Unmarshal([]byte(succeeds(t, n, "device", "register", "lamp-3", "--token", "--json")), &made); err != nil {
		t.Fatal(err)
	}
	for _, k := range []struct {
		token, topic string
		want         int
	}{{made.Token, "devices/lamp-3/telemetry", http.StatusOK}, {"guess", "devices/lamp-3/telemetry", http.StatusUnauthorized}, {made.Token, "$aws/none", http.StatusBadRequest}} {
		r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://"+c.Nodes()[2].HTTP+"/topics/"+url.PathEscape(k.topic)+"?qos=1", strings.NewReader(`{"sensors":{"http":1}}`))
		if err != nil {
			t.Fatal(err)
		}
		r.Header.Set("Authorization", "Bearer "+k.token)
		res, err := http.DefaultClient.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		if _ = res.Body.Close(); res.StatusCode != k.want {
			t.Errorf("POST %s: %s, want %d", k.topic, res.Status, k.want)
		}
	}
	taken, err := os.ReadFile(filepath.Join(saved, "list-certificates.json"))
	if err == nil {
		err = os.WriteFile(filepath.Join(saved, "list-certificates.json"), bytes.ReplaceAll(taken, []byte("ACTIVE"), []byte("INACTIVE")), 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	imports("0 certificates registered, 0 already present, 1 revoked")
	for device, want := range map[string][]string{thing: {"defender.tcp_ports", "defender.tcp_ports", "defender.tcp_ports", "ingest", "ingest1"}, "lamp-3": {"http"}} {
		testenv.Eventually(t, "the readings of "+device+" are stored once", func() error {
			stored, err := readings(t.Context(), n, device)
			var got []string
			for i := range stored {
				got = append(got, stored[i].Sensor)
			}
			slices.Sort(got)
			if err != nil {
				return err
			}
			return testenv.Expect(slices.Equal(got, want))
		})
	}
}

// TestDevicesPublishOverHTTPSWithTheirCertificates on the port for everything, as AWS IoT Core has it on 443.
func TestDevicesPublishOverHTTPSWithTheirCertificates(t *testing.T) {
	testcluster.Simulate(t, testDevicesPublishOverHTTPSWithTheirCertificates)
}

func testDevicesPublishOverHTTPSWithTheirCertificates(t *testing.T) {
	ca, aws := tlstest.New(t), tlstest.New(t)
	c, ports := sharing(t, ca, "SLUICE_HTTP_AUTH_ANONYMOUS=none")
	aws.IssueAs("thing", func(x *x509.Certificate) { x.Subject.CommonName = "AWS IoT Certificate" })
	token := filepath.Join(c.Nodes()[0].Data, "admin.token")
	for _, args := range [][]string{{"device", "register", "lamp", "--certificate", aws.Path("thing.pem")}, {"device", "logins", "required", "--force"}} {
		if _, stderr, code := try(t, append(args, "--token-file", token, "--api", "http://"+c.Nodes()[0].HTTP)...); code != 0 {
			t.Fatal(stderr)
		}
	}
	post := func(certificate bool, topic string) int {
		t.Helper()
		conf := ca.Client("")
		conf.ServerName, conf.NextProtos = "localhost", []string{"x-amzn-http-ca"}
		if certificate {
			conf.Certificates = aws.Client("thing").Certificates
		}
		client := http.Client{Transport: &http.Transport{DialContext: tcp.DialContext(nil), TLSClientConfig: conf, DisableKeepAlives: true}}
		res, err := client.Post("https://localhost:"+ports[1]+"/topics/"+url.PathEscape(topic)+"?qos=1", "application/json", strings.NewReader(`{"sensors":{"t":1}}`))
		if err != nil {
			t.Fatal(err)
		}
		_ = res.Body.Close()
		return res.StatusCode
	}
	testenv.Eventually(t, "the device may publish", func() bool { return post(true, "devices/lamp/telemetry") == http.StatusOK })
	if got := post(false, "devices/lamp/telemetry"); got != http.StatusUnauthorized {
		t.Errorf("without a certificate: %d", got)
	}
}

// TestPresenceOutlivesANode: its clients cannot say good-bye, and applications learn it all the same.
func TestPresenceOutlivesANode(t *testing.T) { testcluster.Simulate(t, testPresenceOutlivesANode) }

func testPresenceOutlivesANode(t *testing.T) {
	c := testcluster.Start(t, withShards(6)) // separate shards for app and lamp
	app := dialMQTT(t, c.Nodes()[2], mqttOptions{id: "app"})
	app.subscribe("$aws/events/presence/disconnected/lamp", 1)
	dialMQTT(t, c.Nodes()[0], mqttOptions{id: "lamp", clean: true, brief: true})
	cl := clientOf(t, c.Nodes()[2])
	testenv.Eventually(t, "the shard knows the connection", func() bool { // a clean client is admitted even if its shard does not answer
		lamp, err := cl.MQTTClient(t.Context(), "lamp")
		return err == nil && lamp.Connected
	})
	if err := c.Nodes()[0].Kill(); err != nil {
		t.Fatal(err)
	}
	testenv.Eventually(t, "the end of the connection is told", func() bool {
		app.mu.Lock()
		defer app.mu.Unlock()
		return len(app.got) == 1 && strings.Contains(app.got[0], `"disconnectReason":"CONNECTION_LOST"`)
	})
}
