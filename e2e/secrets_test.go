package e2e

import (
	"bytes"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/eclipse/paho.golang/paho"

	"github.com/sluice-iot/sluice/internal/auth/nodecert"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
	"github.com/sluice-iot/sluice/internal/testing/tlstest"
)

// plant makes secrets that a search finds. Each has a word of its own, which says where it came from.
func plant(where string) string { return "PLANTED" + where + "0123456789abcdef" }

// TestNoSecretIsWrittenDown: secrets of every kind come in by every way, right and wrong, at the most talkative level of
// the log. None of them is in what a cluster shows or writes for people to read.
func TestNoSecretIsWrittenDown(t *testing.T) {
	home := t.TempDir()
	t.Setenv("HOME", home)
	var dir string
	c := testcluster.Start(t, func(o *devcluster.Options) {
		dir = o.Dir
		o.LogLevel, o.Shards = "debug", 4
		o.Environ = []string{
			"SLUICE_CLUSTER_SECRET=" + plant("cluster"),
			"SLUICE_ALERTS_WEBHOOK_URL=http://127.0.0.1:1/" + plant("hookurl"),
			"SLUICE_ALERTS_WEBHOOK_SECRET=" + plant("hook"),
			"SLUICE_HTTP_AUTH_ANONYMOUS=none",
		}
	})
	n0, n1 := c.Nodes()[0], c.Nodes()[1]
	var seen bytes.Buffer // what people see
	sluice := func(args ...string) string {
		out, stderr, _ := try(t, args...)
		fmt.Fprintf(&seen, "$ sluice %s\n%s", args[0], stderr)
		return out
	}
	own := []string{"--token-file", filepath.Join(n0.Data, "admin.token"), "--api", "http://" + n0.HTTP}
	show := func(args ...string) { seen.WriteString(sluice(append(args, own...)...)) }
	admin := strings.TrimSpace(sluice(append([]string{"token", "create", "alice", "--role", "admin"}, own...)...))
	if !strings.HasPrefix(admin, "sluice_") {
		t.Fatalf("no token: %s", seen.String())
	}

	// Over HTTP: what counts, what does not, and what is put into the wrong place.
	ask := func(method, path, body string, header ...string) {
		req, err := http.NewRequestWithContext(t.Context(), method, "http://"+n1.HTTP+path, strings.NewReader(body))
		if err != nil {
			t.Fatal(err)
		}
		req.Header.Set("Authorization", "Bearer "+admin)
		for i := 0; i < len(header); i += 2 {
			req.Header.Set(header[i], header[i+1])
		}
		res, err := http.DefaultClient.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		defer res.Body.Close()
		answer, _ := io.ReadAll(res.Body)
		fmt.Fprintf(&seen, "%s %s: %d %s\n", method, strings.Split(path, "?")[0], res.StatusCode, answer)
	}
	for _, scheme := range []string{"Bearer ", "Token ", "Basic ", ""} {
		ask("GET", "/api/v1/status", "", "Authorization", scheme+plant("bearer"))
	}
	ask("GET", "/api/v1/status", "", "Authorization", "Bearer eyJhbGciOiJSUzI1NiJ9.eyJzdWIiOiJ4In0."+plant("jwt"))
	ask("POST", "/write?u=x&p="+plant("influx"), "a b=1", "Authorization", "")
	ask("POST", "/api/v1/credentials", `{"devices":[{"device_id":"lamp","password":"`+plant("password")+`"},{"device_id":"no/device","password":"`+plant("refused")+`"}]}`)
	ask("POST", "/api/v1/credentials", `{"devices":[{"device_id":"lamp","passwort":"`+plant("typo")+`"}]}`)
	ask("POST", "/api/v1/credentials", `{"devices":[{"device_id":"lamp","token":"`+plant("wrongtype")+`"}]}`)
	ask("POST", "/api/v1/credentials", `{"devices":[{"device_id":"lamp","password":"`+plant("broken"))
	planted := "-----BEGIN PRIVATE KEY-----\\n" + plant("key") + "\\n-----END PRIVATE KEY-----\\n"
	ask("POST", "/api/v1/authority", `{"nodes":{"certificate":"none","key":"`+planted+`"}}`)

	// The keys of the authority, which the cluster keeps, and tokens for new nodes.
	ca := tlstest.New(t)
	ca.IssueAs("own", func(c *x509.Certificate) {
		c.IsCA, c.BasicConstraintsValid, c.KeyUsage, c.ExtKeyUsage = true, true, x509.KeyUsageCertSign, nil
	})
	show("cert", "authority", "create", "--nodes-ca", ca.Path("own.pem"), "--nodes-key", ca.Path("own.key"))
	invited := strings.TrimSpace(sluice(append([]string{"cluster", "invite", "n7"}, own...)...))
	invitation, err := nodecert.ParseToken(invited)
	if err != nil {
		t.Fatalf("%v: %s", err, seen.String())
	}

	// Over MQTT: user names are secrets, too, where somebody puts a token there.
	for _, login := range []paho.Connect{
		{ClientID: "guess-1", UsernameFlag: true, Username: "lamp", PasswordFlag: true, Password: []byte(plant("mqtt"))},
		{ClientID: "guess-2", UsernameFlag: true, Username: plant("user")},
		{ClientID: "lamp", UsernameFlag: true, Username: "lamp", PasswordFlag: true, Password: []byte(plant("password"))},
	} {
		conn, err := net.Dial("tcp", n0.MQTT)
		if err != nil {
			t.Fatal(err)
		}
		_, _ = paho.NewClient(paho.ClientConfig{Conn: conn, ClientID: login.ClientID}).Connect(t.Context(), &login) // refused or not
		_ = conn.Close()
	}

	// On the command line and in files, with mistakes.
	config := filepath.Join(dir, "bad.yaml")
	for i, text := range []string{
		"cluster: {secert: %s}", "cluster: %s", "store: {database: [%s]}", "store:\n  database: postgres://u:%s@127.0.0.1:1/x\nmqtt: {listen: 3}",
		"cluster: {secret: {%s: 1}}", "%s", "cluster:\n secret: %s\n  x: y", "wal: {encryption: {key: %s}}", "archive: {secret_key: %s, endpoint: 1}",
	} {
		if err := os.WriteFile(config, []byte(fmt.Sprintf(text, plant(fmt.Sprintf("file%d", i)))), 0o600); err != nil {
			t.Fatal(err)
		}
		seen.WriteString(sluice("config", "check", "--config", config))
		seen.WriteString(sluice("config", "print", "--config", config))
		seen.WriteString(sluice("node", "--config", config))
	}
	good := filepath.Join(dir, "good.yaml")
	joins := filepath.Join(home, "joins.yaml")
	if err := os.WriteFile(joins, []byte("node: {id: n7, zone: a, data: "+filepath.Join(dir, "n7")+"}\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	wrong := invitation
	wrong.Secret = plant("join")
	for name, text := range map[string]string{"wrong": wrong.String(), "cut": invited[:len(invited)-20], "odd": plant("odd")} {
		file := filepath.Join(home, name)
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		seen.WriteString(sluice("node", "--config", joins, "--join", file))
		if nodecert.IsToken(text) { // not the name of a file
			seen.WriteString(sluice("node", "--config", joins, "--join", text))
		}
	}
	if !strings.Contains(seen.String(), "the token is unknown to this cluster") {
		t.Errorf("a token with another secret was not refused:\n%s", seen.String())
	}
	if err := os.WriteFile(good, []byte("node: {id: x, zone: a, data: "+filepath.Join(dir, "x")+"}\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for i, set := range []string{
		"cluster.secret=%s", "cluster.secert=%s", "store.database=postgres://u:%s@127.0.0.1:1/x", "store.databse=postgres://u:%s@127.0.0.1:1/x",
		"store.connections=postgres://u:%s@127.0.0.1:1/x", "%s", "alerts.webhook.secret=%s", "alerts.webhook.url=ftp://h/%s", "wal.encryption.key=%s",
	} {
		set = fmt.Sprintf(set, plant(fmt.Sprintf("set%d", i)))
		seen.WriteString(sluice("config", "print", "--config", good, "--set", set))
		seen.WriteString(sluice("config", "check", "--config", good, "--set", set))
	}
	show("device", "logins", "required", "--force")
	show("status", "--tokn", plant("flag"))
	show("status", "--token="+plant("flagvalue"))
	seen.WriteString(sluice("status", "--api", "http://u:"+plant("api")+"@127.0.0.1:1"))

	for _, args := range [][]string{{"status"}, {"status", "--json"}, {"audit"}, {"audit", "export"}, {"clients", "list", "--json"}, {"token", "list"}, {"device", "credentials", "lamp"}, {"policy", "refusals"}} {
		show(args...)
	}
	ask("GET", "/metrics", "")
	ask("GET", "/openapi.json", "")

	// What we start shows nothing in the list of processes.
	for _, n := range c.Nodes() {
		line, err := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", n.PID))
		if err != nil {
			t.Fatal(err)
		}
		fmt.Fprintf(&seen, "cmdline of %s: %q\n", n.ID, line)
	}

	// A crash prints all goroutines into the log.
	if err := syscall.Kill(n1.PID, syscall.SIGQUIT); err != nil {
		t.Fatal(err)
	}
	log := func(n *devcluster.Node) string {
		text, err := os.ReadFile(filepath.Join(dir, n.ID+".log"))
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	testenv.Eventually(t, "the node has printed its goroutines", func() bool { return strings.Contains(log(n1), "goroutine 1 ") })
	if !strings.Contains(log(n0), "level=DEBUG") {
		t.Error("the log is not talkative")
	}

	key, der := privateKey(t, ca.Path("own.key"))
	secrets := map[string]string{
		"a token of the API": admin[strings.LastIndexByte(admin, '_')+1:], "a planted secret": "PLANTED",
		"a token for a node": invited[len(invited)-40:], "its secret": invitation.Secret, "the key of the authority": key, "its number": der,
	}
	for what, secret := range secrets {
		for _, line := range strings.Split(seen.String(), "\n") {
			if i := strings.Index(line, secret); i >= 0 {
				t.Errorf("%s is shown: ...%s", what, line[max(0, i-200):min(len(line), i+60)])
			}
		}
		err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
			if err != nil || !d.Type().IsRegular() || strings.HasSuffix(path, ".yaml") {
				return nil
			}
			text, _ := os.ReadFile(path)
			if i := bytes.Index(text, []byte(secret)); i >= 0 {
				t.Errorf("%s is in %s: ...%q", what, path, text[max(0, i-200):min(len(text), i+60)])
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
}

// privateKey reads a line of the text of a key, and the number that is the key itself.
func privateKey(t *testing.T, file string) (line, number string) {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	block, _ := pem.Decode(text)
	key, err := x509.ParseECPrivateKey(block.Bytes)
	if err != nil {
		t.Fatal(err)
	}
	raw, err := key.Bytes()
	if err != nil {
		t.Fatal(err)
	}
	return strings.Split(string(text), "\n")[1], string(raw)
}
