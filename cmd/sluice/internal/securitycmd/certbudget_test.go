package securitycmd

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestOnlyANewClusterGetsTheProductionBudget(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "cluster")
	create := func(id string) string {
		t.Helper()
		if err := (&certInitCmd{Dir: dir, Node: []string{id + "=" + id + ".example.net"}, Data: "/data"}).Run(); err != nil {
			t.Fatal(err)
		}
		text, err := os.ReadFile(filepath.Join(dir, id, "sluice.yaml"))
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	if got := create("n0"); !strings.Contains(got, "latency_budget: 50ms") {
		t.Errorf("a new cluster has\n%s", got)
	}
	for id, existing := range map[string]string{"n1": "node: {id: n0}", "n2": "wal: {latency_budget: 20ms}"} {
		if err := os.WriteFile(filepath.Join(dir, "n0", "sluice.yaml"), []byte(existing), 0o600); err != nil {
			t.Fatal(err)
		}
		got := create(id)
		if strings.Contains(got, "50ms") || strings.Contains(got, "20ms") != strings.Contains(existing, "20ms") {
			t.Errorf("beside %q, a further node has\n%s", existing, got)
		}
	}
}
