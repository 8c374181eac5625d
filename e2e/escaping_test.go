package e2e

import (
	"encoding/csv"
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
)

func TestDeviceTextIsEscapedInOutputAndCSV(t *testing.T) {
	testcluster.Simulate(t, testDeviceTextIsEscapedInOutputAndCSV)
}

func testDeviceTextIsEscapedInOutputAndCSV(t *testing.T) {
	c := testcluster.Start(t, func(o *devcluster.Options) { o.Nodes, o.Shards = 1, 1 })
	n := c.Nodes()[0]
	const hostile = "x\x1b[2J\a\r\u009b\u202e\nforged"
	quoted, err := json.Marshal(hostile)
	if err != nil {
		t.Fatal(err)
	}
	send(t, c.Nodes(), "devices/d1/telemetry", `{"sensors":{"t":1},"metadata":{"model":`+string(quoted)+`,"firmware_version":`+string(quoted)+`}}`, false)
	send(t, c.Nodes(), "$aws/things/d1/shadow/update", `{"state":{"reported":{"name":`+string(quoted)+`}}}`, false)
	send(t, c.Nodes(), "$aws/rules/r/odd/\u202e", hostile, false)
	send(t, c.Nodes(), "odd/\u202e", hostile, true)
	for _, command := range []string{"device show d1", "device show d1 --json", "device attributes get d1", "shadow get d1", "quarantine list", "quarantine list --json", "retained list"} {
		out := succeeds(t, n, strings.Fields(command)...)
		if strings.ContainsAny(out, "\x1b\a\r\u009b\u202e") || strings.Contains(out, "\nforged") || !strings.Contains(out, `\u202e`) {
			t.Errorf("%s prints %q", command, out)
		}
	}
	var d v1.Device
	if err := json.Unmarshal([]byte(succeeds(t, n, "device", "show", "d1", "--json")), &d); err != nil || d.Attributes["model"] != hostile {
		t.Errorf("JSON has %q, want %q: %v", d.Attributes["model"], hostile, err)
	}

	dir := t.TempDir()
	write := func(name, text string) string {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return filepath.Join(dir, name)
	}
	withoutFormulas := func(path string, rows int) string {
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		all, err := csv.NewReader(strings.NewReader(string(text))).ReadAll()
		if err != nil || len(all) != rows {
			t.Fatalf("want %d rows: %v\n%s", rows, err, text)
		}
		for _, row := range all {
			for _, cell := range row {
				if strings.IndexAny(cell, "=+-@") == 0 {
					t.Errorf("%s has the formula %q", path, cell)
				}
			}
		}
		return string(text)
	}
	tokens, refused := filepath.Join(dir, "tokens.csv"), filepath.Join(dir, "refused.csv")
	try(t, "device", "import", write("fleet.csv", "device,expires,note,@x\n-A1,,,\n-B2,never,=1+1,\n"), "--tokens", tokens, "--refused", refused, "--api", "http://"+n.HTTP)
	withoutFormulas(tokens, 2)
	corrected := write("corrected.csv", strings.Replace(withoutFormulas(refused, 2), "never", "", 1))
	if stdout, stderr, code := try(t, "device", "import", corrected, "--tokens", tokens+"2", "--api", "http://"+n.HTTP); code != 0 {
		t.Fatalf("import of the corrected lines: %s%s", stdout, stderr)
	}
	wants(t, "credentials", succeeds(t, n, "device", "credentials"), "\n-B2 ", " =1+1")
	wants(t, "import", imports(t, n, write("readings.csv", "device_id,time,t\n'-A1,2026-01-23T15:24:46Z,1\n")), "1 messages acknowledged")
}
