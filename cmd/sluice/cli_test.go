package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/sluice-iot/sluice/internal/node"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

// asSluice makes the test binary behave as sluice: exit codes and streams are
// those of a real process.
const asSluice = "TEST_AS_SLUICE"

func TestMain(m *testing.M) {
	if os.Getenv(asSluice) != "" {
		os.Exit(run(os.Args[1:]))
	}
	os.Exit(m.Run())
}

// sluice runs a command.
func sluice(t *testing.T, stdin string, args ...string) (stdout, stderr string, code int) {
	t.Helper()
	testenv.Long(t)
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), self, args...)
	cmd.Env = append(os.Environ(), asSluice+"=1")
	cmd.Stdin = strings.NewReader(stdin)
	var out, errs bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &errs
	var exit *exec.ExitError
	if err := cmd.Run(); err != nil && !errors.As(err, &exit) {
		t.Fatal(err)
	}
	return out.String(), errs.String(), cmd.ProcessState.ExitCode()
}

func temp(t *testing.T, name, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestErrorsAreOneLineThatNamesTheRemedy(t *testing.T) {
	testenv.Long(t)
	csv := temp(t, "m.csv", "ts,v\n1767225600,2\n")
	config := temp(t, "bad.yaml", "node:\n  id: n0\n  zone: a\n  data: x\n  colour: blue\n")
	valid := "node:\n  id: n0\n  zone: a\n  data: x\ncluster:\n  secret: 0123456789abcdef\nmqtt:\n"
	deaf := temp(t, "deaf.yaml", valid+"  listen: ''\n")
	tlsless := temp(t, "tlsless.yaml", valid+"  tls: {listen: '127.0.0.1:8883', client_auth: required}\n  proxy_from: [ten/8]\n")
	short := temp(t, "short.yaml", "node:\n  id: n0\n  zone: a\n  data: x\ncluster:\n  secret: short\nmqtt:\n  listen: nowhere\n")
	for _, c := range []struct {
		args []string
		want []string
	}{
		{[]string{"frobnicate"}, []string{"frobnicate", "--help"}},
		{[]string{"help", "qeury"}, []string{`"query"`, "--help"}},
		{[]string{"device", "register", "d", "--token", "--expires", "-1h", "--api", "invalid"}, []string{"--expires", "negative"}},
		{[]string{"status", "--colour"}, []string{"--colour"}},
		{[]string{"node"}, []string{"--config"}},
		{[]string{"node", "--config", csv + "x"}, []string{"no such file"}},
		{[]string{"query"}, []string{"<device>"}},
		{[]string{"query", "d", "--from", "yesterday"}, []string{"from", "yesterday", "RFC 3339"}},
		{[]string{"query", "d", "--to", "1h30"}, []string{"to:", "1h30"}},
		{[]string{"query", "d", "--limit", "-1"}, []string{"limit"}},
		{[]string{"query", "d", "--format", "xml"}, []string{"table", "json", "csv"}},
		{[]string{"status", "--api", "localhost:8080"}, []string{"localhost:8080", "http://HOST:PORT"}},
		{[]string{"status", "--api", "http://127.0.0.1:1"}, []string{"no node reachable at http://127.0.0.1:1", "sluice dev", "--api"}},
		{[]string{"anomalies", "maintenance"}, []string{"<device>"}},
		{[]string{"anomalies", "maintenance", "d1"}, []string{"--for", "--to", "--clear"}},
		{[]string{"anomalies", "maintenance", "d1", "--for", "2h", "--clear"}, []string{"one of", "--clear"}},
		{[]string{"anomalies", "maintenance", "d1", "--to", "2020-01-01"}, []string{"in the past", "--clear"}},
		{[]string{"anomalies", "maintenance", "d1", "--for", "soon"}, []string{"--for"}},
		{[]string{"alert", "normal"}, []string{"alert ids"}},
		{[]string{"anomalies", "target", "much"}, []string{"much"}},
		{[]string{"anomalies", "target", "2", "--api", "http://127.0.0.1:1"}, []string{"no node reachable", "--api"}},
		{[]string{"anomalies", "range", "t", "--min", "1"}, []string{"--max"}},
		{[]string{"anomalies", "range", "--min=1", "--max=2"}, []string{"no sensor specified"}},
		{[]string{"alert", "--follow", "--kind", "rule"}, []string{"--follow can filter only"}},
		{[]string{"alert", "--limit", "x"}, []string{"limit"}},
		{[]string{"simulate", "--broker", "x", "--devices", "0"}, []string{"devices is 0"}},
		{[]string{"simulate", "--broker", "127.0.0.1:1", "--interval", "1ms"}, []string{"interval is 1ms"}},
		{[]string{"simulate", "--broker", "127.0.0.1:1", "--prefix", "a b"}, []string{"prefix"}},
		{[]string{"simulate", "--duration", "-1s"}, []string{"duration"}},
		{[]string{"import"}, []string{"<file>"}},
		{[]string{"import", csv + "x", "--broker", "127.0.0.1:1"}, []string{"no such file"}},
		{[]string{"import", csv, "--broker", "127.0.0.1:1"}, []string{"no device column", "device-id", "ts, v"}},
		{[]string{"import", csv, "--broker", "127.0.0.1:1", "--device-id", "a b"}, []string{"device-id", "a b"}},
		{[]string{"import", csv, "--device", "ts", "--device-id", "x"}, []string{"cannot be combined"}},
		{[]string{"import", csv, "--broker", "nowhere", "--device-id", "x"}, []string{"nowhere", "host:port"}},
		{[]string{"import", csv, "--device-id", "x", "--time-step", "soon"}, []string{"time-step", "soon"}},
		{[]string{"import", csv, "--device-id", "x", "--time-base", "then", "--time-step", "1s"}, []string{"time-base", "then"}},
		{[]string{"import", csv, "--device-id", "x", "--time-step", "1s"}, []string{"must be used together"}},
		{[]string{"import", csv, "--device-id", "x", "--batch", "1000", "--broker", "127.0.0.1:1"}, []string{"invalid --batch 1000"}},
		{[]string{"import", csv, "--device-id", "x", "--delimiter", "ab"}, []string{"delimiter"}},
		{[]string{"import", csv, "--device-id", "x", "--state", "/nowhere/s", "--broker", "127.0.0.1:1"}, []string{"state file", "--state"}},
		{[]string{"detect", csv, "--value", "x"}, []string{`no column "x"`}},
		{[]string{"detect", csv + "x"}, []string{"no such file"}},
		{[]string{"detect", csv, "--alarms-per-month", "-1"}, []string{"-1"}},
		{[]string{"detect", csv, "--range", "v"}, []string{`invalid --range "v"`, "NAME=LO:HI"}},
		{[]string{"detect", csv, "--range", "v=1"}, []string{`"1" is not two numbers`, "v=-40:125"}},
		{[]string{"detect", csv, "--range", "v=5:-5"}, []string{"LO must be below HI"}},
		{[]string{"detect", csv, "--range", "v=nan:1"}, []string{"LO must be below HI"}},
		{[]string{"detect", csv, "--range", "v=1:2", "--range", "v=1:3"}, []string{"duplicate --range"}},
		{[]string{"detect", csv, "--range", "w=1:2"}, []string{"--range for w: no such value column", "available: v", "--value"}},
		{[]string{"cluster", "init", "--shards", "0"}, []string{"--shards must be at least 1"}},
		{[]string{"quarantine", "drop"}, []string{"<id>"}},
		{[]string{"quarantine", "replay", "x", "--payload", csv + "x"}, []string{"no such file"}},
		{[]string{"drain"}, []string{"<node>"}},
		{[]string{"device"}, []string{"expected"}},
		{[]string{"wal", "verify"}, []string{"<dir>"}},
		{[]string{"wal", "verify", t.TempDir()}, []string{"no *.wal files"}},
		{[]string{"wal", "stat", t.TempDir()}, []string{"no *.wal files"}},
		{[]string{"wal", "dump", t.TempDir(), "--from", "5", "--to", "3"}, []string{"--to must not be less"}},
		{[]string{"config", "validate", config}, []string{"colour", "[5:"}},
		{[]string{"config", "validate", short}, []string{"cluster.secret", "mqtt.listen"}},
		{[]string{"config", "print", short}, []string{"cluster.secret"}},
		{[]string{"config", "validate"}, []string{"no configuration file", "FILE"}},
		{[]string{"config", "validate", short, "--config", config}, []string{"two configuration files"}},
		{[]string{"config", "validate", tlsless}, []string{"mqtt.tls", "cert", "mqtt.tls.client_ca", "mqtt.proxy_from", "ten/8"}},
		{[]string{"config", "validate", deaf}, []string{"mqtt.listen", "host:port"}},
		{[]string{"config", "validate", deaf, "--set", "mqtt.colour=blue"}, []string{"mqtt.colour", "config print"}},
		{[]string{"node", "--config", deaf, "--set", "mqtt.listen=127.0.0.1:0", "--set", "wal.segment_mib=lots"}, []string{"segment_mib"}},
		{[]string{"dev", "--nodes", "0", "--data", filepath.Join(t.TempDir(), "d")}, []string{"nodes is 0"}},
	} {
		t.Run(strings.Join(c.args, " "), func(t *testing.T) { // in turn: imports of one file exclude each other
			stdout, stderr, code := sluice(t, "", c.args...)
			if code != 1 {
				t.Errorf("exit code %d, want 1", code)
			}
			if stdout != "" {
				t.Errorf("stdout is not empty:\n%s", stdout)
			}
			if !strings.HasPrefix(stderr, "sluice: ") || strings.Count(stderr, "\n") != 1 {
				t.Errorf("stderr is not one line:\n%s", stderr)
			}
			for _, w := range c.want {
				if !strings.Contains(stderr, w) {
					t.Errorf("stderr does not name %q:\n%s", w, stderr)
				}
			}
		})
	}
}

func TestConfigPrintHidesSecretsAndIsAConfiguration(t *testing.T) {
	text := "node:\n  id: n0\n  zone: a\n  data: " + t.TempDir() + "/new\ncluster:\n  secret: 0123456789abcdef-secret\nstore:\n  database: postgres://sluice:hunter2@db:5432/x?password=hunter3\n"
	path := temp(t, "n.yaml", text)
	if stdout, stderr, code := sluice(t, "", "config", "validate", path); code != 0 || !strings.Contains(stdout, "is valid") {
		t.Fatalf("exit code %d: %s%s", code, stdout, stderr)
	}
	stdout, stderr, code := sluice(t, "", "config", "print", path)
	if code != 0 || stderr != "" {
		t.Fatalf("exit code %d: %s", code, stderr)
	}
	for _, secret := range []string{"0123456789abcdef", "hunter2", "hunter3"} {
		if strings.Contains(stdout, secret) {
			t.Errorf("%s is printed:\n%s", secret, stdout)
		}
	}
	// What is printed holds every key and is read again.
	printed := temp(t, "printed.yaml", strings.ReplaceAll(stdout, node.Hidden, "0123456789abcdef"))
	if _, stderr, code := sluice(t, "", "config", "validate", printed); code != 0 {
		t.Errorf("what is printed is not valid: %s\n%s", stderr, stdout)
	}
	if stdout, _, code := sluice(t, "", "config", "print"); code != 0 || !strings.Contains(stdout, "interval: 1m0s") {
		t.Errorf("defaults: exit code %d\n%s", code, stdout)
	}
}

func TestSettingsWinOverTheEnvironmentAndThatOverTheFile(t *testing.T) {
	path := temp(t, "n.yaml", "node: {id: n0, zone: a, data: x}\ncluster: {secret: 0123456789abcdef}\nhttp: {listen: '127.0.0.1:1'}\nlog: {level: warn}\n")
	t.Setenv("SLUICE_HTTP_LISTEN", "127.0.0.1:2")
	t.Setenv("SLUICE_LOG_LEVEL", "error")
	t.Setenv("SLUICE_MQTT_PROXY_FROM", "10.0.0.0/8,192.0.2.7")
	stdout, stderr, code := sluice(t, "", "config", "print", "--config", path, "--set", "http.listen=127.0.0.1:3", "--set", "cluster.seeds=127.0.0.1:4,127.0.0.1:5")
	if code != 0 {
		t.Fatalf("exit code %d: %s", code, stderr)
	}
	for _, want := range []string{"listen: 127.0.0.1:3\n", "level: error\n", "- 10.0.0.0/8\n", "- 192.0.2.7\n", "- 127.0.0.1:5\n"} {
		if !strings.Contains(stdout, want) {
			t.Errorf("%q is missing in\n%s", want, stdout)
		}
	}
}

// What every other command calls --json, and every other program --version.
func TestFlagsThatPeopleTryFirst(t *testing.T) {
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprintln(w, `{"readings":[{"time":"2026-01-23T15:24:46.000000Z","sensor":"t","value":21.5,"score":0}]}`)
	}))
	defer srv.Close()
	long, _, _ := sluice(t, "", "query", "d", "--api", srv.URL, "--format", "json")
	short, stderr, code := sluice(t, "", "query", "d", "--api", srv.URL, "--json")
	if code != 0 || short != long || !json.Valid([]byte(short)) {
		t.Errorf("query --json: exit code %d, %s%s, want %s", code, stderr, short, long)
	}
	word, _, _ := sluice(t, "", "version")
	if flag, stderr, code := sluice(t, "", "--version"); code != 0 || flag != word {
		t.Errorf("--version: exit code %d, %s%s, want %s", code, stderr, flag, word)
	}
}

func TestEverySensorFlagReachesTheAPI(t *testing.T) {
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if got := r.URL.Query()["sensor"]; !slices.Equal(got, []string{"a", "b,c"}) {
			t.Errorf("%s: sensors are %q", r.URL, got)
		}
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprint(w, `{"readings":[{"sensor":"a"}],"buckets":[{"sensor":"a"}]}`)
	}))
	defer srv.Close()
	for _, command := range []string{"query d --from -1h", "query d e --step 1h", "device latest"} {
		if _, stderr, code := sluice(t, "", strings.Fields(command+" --sensor a --sensor b,c --api "+srv.URL)...); code != 0 || stderr != "" {
			t.Errorf("%s: exit code %d, stderr %q", command, code, stderr)
		}
	}
}
