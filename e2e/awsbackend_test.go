package e2e

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/eclipse/paho.golang/packets"
	"github.com/eclipse/paho.golang/paho"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/lib/tcp"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

// runAsOwner runs a command with the node's own token, and returns its output.
func runAsOwner(t *testing.T, n *devcluster.Node, args ...string) string {
	t.Helper()
	stdout, stderr, code := try(t, append(args, adminOf(n)...)...)
	if code != 0 {
		t.Fatalf("sluice %v: exit code %d\n%s%s", args, code, stdout, stderr)
	}
	return stdout
}

func fileWith(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// secureNode is a cluster of one node with TLS, an authority, a closed API and required logins.
func secureNode(t *testing.T) (c *devcluster.Cluster, n *devcluster.Node, dir string) {
	t.Helper()
	c = testcluster.Start(t, func(o *devcluster.Options) { o.Nodes, o.Shards, o.Secure, dir = 1, 2, true, o.Dir })
	n = c.Nodes()[0]
	testenv.Eventually(t, "the cluster has its authority", func() bool {
		_, _, code := try(t, append([]string{"cert", "authority", "show"}, adminOf(n)...)...)
		return code == 0
	})
	runAsOwner(t, n, "device", "logins", "required", "--force")
	return c, n, dir
}

// connectTLS connects a device to a secure node, and returns the messages that it gets.
func connectTLS(t *testing.T, n *devcluster.Node, id, password string, certificates ...tls.Certificate) (*paho.Client, <-chan *paho.Publish) {
	t.Helper()
	ca, err := os.ReadFile(n.CA)
	if err != nil {
		t.Fatal(err)
	}
	conf := &tls.Config{RootCAs: x509.NewCertPool(), Certificates: certificates}
	conf.RootCAs.AppendCertsFromPEM(ca)
	nc, err := tcp.DialTLS(t.Context(), nil, n.MQTT, conf)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = nc.Close() })
	got := make(chan *paho.Publish, 16)
	c := paho.NewClient(paho.ClientConfig{Conn: packets.NewThreadSafeConn(nc), PacketTimeout: patience, OnClientError: func(error) {}, OnServerDisconnect: func(*paho.Disconnect) {},
		OnPublishReceived: []func(paho.PublishReceived) (bool, error){func(m paho.PublishReceived) (bool, error) {
			got <- m.Packet
			return true, nil
		}}})
	if _, err := c.Connect(t.Context(), &paho.Connect{ClientID: id, CleanStart: true, KeepAlive: 600, Password: []byte(password), PasswordFlag: password != ""}); err != nil {
		t.Fatalf("connect %s: %v", id, err)
	}
	return c, got
}

func nextMessage(t *testing.T, got <-chan *paho.Publish) *paho.Publish {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	select {
	case m := <-got:
		return m
	case <-ctx.Done():
		t.Fatal("no message arrives")
		return nil
	}
}

// awsProgram runs a client of AWS with one key and nothing of the user's configuration.
func awsProgram(t *testing.T, key []string, args ...string) (string, error) {
	cmd := exec.CommandContext(t.Context(), args[0], args[1:]...)
	cmd.Env = append([]string{"HOME=" + t.TempDir(), "LC_ALL=C.UTF-8", "AWS_EC2_METADATA_DISABLED=true", "AWS_DEFAULT_REGION=eu-west-1", "AWS_PAGER="}, key...)
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func TestBackendsOfAWSWorkWithAccessKeys(t *testing.T) {
	t.Parallel()
	if _, err := os.Stat("/usr/bin/aws"); err != nil || exec.CommandContext(t.Context(), "/usr/bin/python3", "-c", "import boto3").Run() != nil {
		testenv.Missing(t, "boto3 and the aws tool are not installed: make test-deps installs them")
	}
	c, n, dir := secureNode(t)
	operator := strings.Fields(runAsOwner(t, n, "token", "create", "backend", "--role", "admin", "--aws"))
	viewer := strings.Fields(runAsOwner(t, n, "token", "create", "dashboard", "--role", "viewer", "--aws"))
	value := func(variable string) string { _, v, _ := strings.Cut(variable, "="); return v }
	wants(t, "tokens", runAsOwner(t, n, "token", "list"), value(operator[0]))
	var lamp v1.Registered
	if err := json.Unmarshal([]byte(runAsOwner(t, n, "device", "register", "lamp", "--token", "--json")), &lamp); err != nil {
		t.Fatal(err)
	}
	runAsOwner(t, n, "job", "create", "--file", fileWith(t, `{"jobId":"reboot","targets":["arn:aws:iot:eu-west-1:123456789012:thing/lamp"],"document":"{\"do\":\"reboot\"}"}`))
	testenv.Eventually(t, "the job is queued", func() bool { return strings.Contains(runAsOwner(t, n, "job", "executions", "reboot"), "QUEUED") })
	device, got := connectTLS(t, n, "lamp", lamp.Token)
	if _, err := device.Subscribe(t.Context(), &paho.Subscribe{Subscriptions: []paho.SubscribeOptions{{Topic: "devices/lamp/commands", QoS: 1}}}); err != nil {
		t.Fatal(err)
	}

	if out, err := awsProgram(t, operator, "/usr/bin/python3", "testdata/aws/backend.py", n.URL(), n.CA, value(viewer[0]), value(viewer[1])); err != nil {
		t.Fatalf("boto3: %v\n%s", err, out)
	}
	m := nextMessage(t, got)
	if p := m.Properties; string(m.Payload) != "on" || p.ContentType != "text/plain; charset=utf-8" || p.ResponseTopic != "replies/a b" ||
		string(p.CorrelationData) != "7" || p.User.Get("unit") != "°C" || p.MessageExpiry == nil || p.PayloadFormat == nil {
		t.Errorf("the device gets %v", m)
	}
	tool := func(n *devcluster.Node, key []string, args ...string) (string, error) {
		return awsProgram(t, key, slices.Concat([]string{"/usr/bin/aws", "iot-data"}, args, []string{"--endpoint-url", n.URL(), "--ca-bundle", c.Nodes()[0].CA})...)
	}
	if out, err := tool(n, operator, "publish", "--topic", "devices/lamp/commands", "--qos", "1", "--payload", "b2Zm"); err != nil {
		t.Fatalf("aws iot-data publish: %v\n%s", err, out)
	}
	if m := nextMessage(t, got); string(m.Payload) != "off" { // and none of the refused ones
		t.Errorf("the device gets %q, want off", m.Payload)
	}
	testenv.Eventually(t, "the audit log has the acts and the refusals", func() bool {
		lines := strings.Split(runAsOwner(t, n, "audit", "export"), "\n")
		has := func(who, what string) bool {
			return slices.ContainsFunc(lines, func(l string) bool { return strings.Contains(l, `"`+who+`"`) && strings.Contains(l, what) })
		}
		return has("backend", "publish-topic") && has("backend", "update-thing-shadow") && has("dashboard", "/topics/{topic}")
	})

	runAsOwner(t, n, "token", "revoke", "dashboard")
	r := newRepository(t)
	r.run(t, n, "create")
	killAll(t, c)
	restored := standby(t, func(o *devcluster.Options) { o.Nodes, o.Secure = 1, true }).Nodes()[0]
	r.run(t, restored, "restore", "--secret-file", filepath.Join(dir, "authority", "secret"))
	testenv.Eventually(t, "the key works on a cluster with another secret", func() error {
		out, err := tool(restored, operator, "list-named-shadows-for-thing", "--thing-name", "_lamp:1")
		if err != nil {
			return err
		}
		return testenv.Expect(strings.Contains(out, "night:2"))
	})
	out, _ := tool(restored, viewer, "list-retained-messages")
	wants(t, "a revoked key", out, "(UnauthorizedException)", "revoked")
}

// TestRoutesForDevicesCheckRoles complements the table of e2e/api for the routes that are open to devices.
func TestRoutesForDevicesCheckRoles(t *testing.T) {
	testcluster.Simulate(t, testRoutesForDevicesCheckRoles)
}

func testRoutesForDevicesCheckRoles(t *testing.T) {
	n := testcluster.Start(t, func(o *devcluster.Options) {
		o.Nodes, o.Shards, o.Environ = 1, 1, []string{"SLUICE_HTTP_AUTH_ANONYMOUS=none"}
	}).Nodes()[0]
	tokens := map[string]string{"nobody": ""}
	for _, role := range []string{"telemetry", "viewer", "operator", "admin"} {
		tokens[role] = strings.TrimSpace(runAsOwner(t, n, "token", "create", role, "--role", role))
	}
	runAsOwner(t, n, "mapping", "set", "--rules", fileWith(t, "rules:\n  - topic: dt/{device}/state\n"))
	const send, read, write = "telemetry operator admin", "viewer operator admin", "operator admin"
	routes := map[string]string{
		"POST /topics/devices%2Fd%2Ftelemetry":                    send,
		"POST /topics/dt%2Fd%2Fstate":                             send,
		"POST /topics/$aws%2Frules%2Fr%2Fdevices%2Fd%2Ftelemetry": send,
		"POST /topics/devices%2Fd%2Fcommands":                     "admin",
		"POST /topics/other?retain=true":                          "admin",
		"POST /topics/$aws%2Fthings%2Fd%2Fshadow%2Fupdate":        "admin",
		"POST /topics/$aws%2Fthings%2Fd%2Fjobs%2Fstart-next":      "admin",
		"POST /topics/$aws%2Fcertificates%2Fcreate%2Fjson":        "admin",
		"GET /things/d/shadow":                                    read,
		"POST /things/d/shadow":                                   write,
		"DELETE /things/d/shadow":                                 write,
		"GET /api/things/shadow/ListNamedShadowsForThing/d":       read,
		"GET /things/d/jobs":                                      read,
		"GET /things/d/jobs/j":                                    read,
		"PUT /things/d/jobs/$next":                                write,
		"POST /things/d/jobs/j":                                   write,
		"GET /retainedMessage":                                    read,
		"GET /retainedMessage/other":                              "admin",
		"POST /api/v1/provision":                                  "",
		"POST /api/v1/provision/certificates":                     "",
	}
	hawkBit := []string{"GET ", "PUT /configData", "GET /deploymentBase/1", "POST /deploymentBase/1/feedback", "GET /cancelAction/1", "POST /cancelAction/1/feedback"}
	for _, mode := range []string{"off", "learn", "required"} {
		runAsOwner(t, n, "device", "logins", mode, "--force")
		for _, route := range hawkBit {
			routes[strings.Replace(route, " ", " /DEFAULT/controller/v1/d", 1)] = map[string]string{"off": write, "learn": write}[mode]
		}
		for route, allowed := range routes {
			for role, token := range tokens {
				method, path, _ := strings.Cut(route, " ")
				r, err := http.NewRequestWithContext(t.Context(), method, n.URL()+path, strings.NewReader(`{"sensors":{"t":1}}`))
				if err != nil {
					t.Fatal(err)
				}
				if token != "" {
					r.Header.Set("Authorization", "Bearer "+token)
				}
				res, err := http.DefaultClient.Do(r)
				if err != nil {
					t.Fatal(err)
				}
				_ = res.Body.Close()
				refused := res.StatusCode == http.StatusUnauthorized || res.StatusCode == http.StatusForbidden
				if refused == strings.Contains(allowed, role) || res.StatusCode >= 500 || refused && token != "" && allowed != "" && res.StatusCode != http.StatusForbidden {
					t.Errorf("logins %s, %s as %s: %s; it is for %q", mode, route, role, res.Status, allowed)
				}
			}
		}
	}
}
