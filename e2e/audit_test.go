package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/features/audit"
	"github.com/sluice-iot/sluice/internal/features/audit/state/chain"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
	"github.com/sluice-iot/sluice/telemetry"
)

// TestNoActIsMissingFromTheAuditLog although the node that acts is killed, and the one that leads the shard of the log.
func TestNoActIsMissingFromTheAuditLog(t *testing.T) {
	testcluster.Simulate(t, testNoActIsMissingFromTheAuditLog)
}

func testNoActIsMissingFromTheAuditLog(t *testing.T) {
	const shards = 4
	c := testcluster.Start(t, withShards(shards))
	acting, other := c.Nodes()[0], c.Nodes()[1]
	made := 0
	act := func(n *devcluster.Node, victim *devcluster.Node) {
		cl, err := client.New(client.Config{URL: "http://" + n.HTTP, Retries: -1})
		if err != nil {
			t.Fatal(err)
		}
		defer cl.Close()
		begun := make(chan struct{}, 100)
		var all sync.WaitGroup
		for range 4 { // at once, so that some are under way when the node dies
			first := made
			made += 10
			all.Go(func() {
				for i := range 10 {
					begun <- struct{}{}
					_, _ = cl.CreateToken(t.Context(), v1.TokenRequest{Name: fmt.Sprintf("t%d", first+i), Role: rbac.Viewer, Expires: "1d"}) // or not: the list says
				}
			})
		}
		for range 12 {
			<-begun
		}
		if err := victim.Kill(); err != nil {
			t.Fatal(err)
		}
		all.Wait()
		if err := victim.Start(); err != nil {
			t.Fatal(err)
		}
		testenv.Eventually(t, "the node is back", func() bool { return ready(t, victim) })
	}
	act(acting, acting)
	home := telemetry.ShardOf(chain.Home, shards)
	var leader *devcluster.Node
	testenv.Eventually(t, "the shard of the log has a leader", func() bool {
		var st v1.Status
		if err := json.Unmarshal([]byte(succeeds(t, other, "status", "--json")), &st); err != nil {
			t.Fatal(err)
		}
		for _, s := range st.Shards {
			for _, n := range c.Nodes() {
				if s.ID == home && string(s.Leader) == n.ID {
					leader = n
				}
			}
		}
		return leader != nil
	})
	actor := acting
	if leader == acting {
		actor = other
	}
	act(actor, leader)

	var records []audit.Record
	file := filepath.Join(t.TempDir(), "audit.jsonl")
	read := func() {
		lines := succeeds(t, other, "audit", "export")
		if err := os.WriteFile(file, []byte(lines), 0o600); err != nil {
			t.Fatal(err)
		}
		records = nil
		for line := range strings.Lines(lines) {
			var r audit.Record
			if err := json.Unmarshal([]byte(line), &r); err != nil {
				t.Fatal(err)
			}
			records = append(records, r)
		}
	}
	tokens := map[string]bool{}
	for line := range strings.Lines(succeeds(t, other, "token", "list")) {
		if name, _, _ := strings.Cut(line, " "); name != "TOKEN" {
			tokens[name] = true
		}
	}
	if len(tokens) < 20 {
		t.Fatalf("only %d acts had an effect", len(tokens))
	}
	testenv.Eventually(t, "every token that exists has its record", func() bool {
		read()
		seen := map[string]int{}
		for _, r := range records {
			if r.Action == "create-token" {
				seen[r.Details["name"]]++
			}
		}
		for name := range tokens {
			if seen[name] != 1 { // nor two
				t.Logf("%s has %d records", name, seen[name])
				return false
			}
		}
		return true
	})
	wants(t, "verify", succeeds(t, other, "audit", "verify"), "n0       whole", "n1       whole", "n2       whole")
	tamper(t, other, file)
}

func ready(t *testing.T, n *devcluster.Node) bool {
	cl, err := client.New(client.Config{URL: "http://" + n.HTTP})
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	return cl.Ready(t.Context()) == nil
}

// tamper changes an exported file in every way, and expects that it is noticed.
func tamper(t *testing.T, n *devcluster.Node, file string) {
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	lines := strings.SplitAfter(strings.TrimSuffix(string(text), "\n"), "\n")
	lines[len(lines)-1] += "\n"
	last := len(lines) - 1
	verify := func(files ...string) (string, int) {
		stdout, stderr, code := try(t, append([]string{"audit", "verify", "--complete", "--api", "http://" + n.HTTP}, files...)...)
		return stdout + stderr, code
	}
	if out, code := verify(file); code != 0 {
		t.Fatalf("a whole file: %s", out)
	}
	join := func(parts ...[]string) (out []string) {
		for _, p := range parts {
			out = append(out, p...)
		}
		return out
	}
	for what, c := range map[string]struct {
		lines []string
		want  string
	}{
		"removed":             {join(lines[:5], lines[6:]), "is missing"},
		"changed":             {join(lines[:5], []string{strings.Replace(lines[5], `"node":"n`, `"node":"m`, 1)}, lines[6:]), "was changed"},
		"reordered":           {join(lines[:5], lines[6:7], lines[5:6], lines[7:]), "order has changed"},
		"the end is cut":      {lines[:last-2], "after the last record"},
		"the last is cut":     {join(lines[:last], []string{lines[last][:50]}), "the last line is incomplete"},
		"the last is another": {join(lines[:last], []string{strings.Replace(lines[last], `"node":"n`, `"node":"m`, 1)}), "a different hash in the cluster"},
	} {
		bad := filepath.Join(t.TempDir(), "bad.jsonl")
		if err := os.WriteFile(bad, []byte(strings.Join(c.lines, "")), 0o600); err != nil {
			t.Fatal(err)
		}
		if out, code := verify(bad); code != 1 || !strings.Contains(out, c.want) {
			t.Errorf("%s: exit code %d, %q is missing in\n%s", what, code, c.want, out)
		}
	}
	// Files that follow each other are one.
	a, b := filepath.Join(t.TempDir(), "a"), filepath.Join(t.TempDir(), "b")
	_ = os.WriteFile(a, []byte(strings.Join(lines[:7], "")), 0o600)
	_ = os.WriteFile(b, []byte(strings.Join(lines[7:], "")), 0o600)
	if out, code := verify(a, b); code != 0 {
		t.Errorf("two files: %s", out)
	}
	if out, code := verify(b, a); code != 1 {
		t.Errorf("in the wrong order: %s", out)
	}
}

// TestActsAreRecordedWithoutAQuorum, and the one that ends that state, too.
func TestActsAreRecordedWithoutAQuorum(t *testing.T) {
	t.Parallel()
	c := testcluster.Start(t, withShards(4))
	last := c.Nodes()[0]
	for _, n := range c.Nodes()[1:] {
		if err := n.Kill(); err != nil {
			t.Fatal(err)
		}
	}
	if out, stderr, _ := try(t, "log", "level", "debug", "--api", "http://"+last.HTTP); !strings.Contains(out, "debug") {
		t.Fatalf("an act without a quorum: %s%s", out, stderr)
	}
	if err := last.Kill(); err != nil {
		t.Fatal(err)
	}
	if out, err := recovery(t, last, nil, "--confirm").CombinedOutput(); err != nil {
		t.Fatalf("recover: %v\n%s", err, out)
	}
	if err := last.Start(); err != nil {
		t.Fatal(err)
	}
	testenv.Eventually(t, "both acts are in the log", func() bool {
		out, _, code := try(t, "audit", "--api", "http://"+last.HTTP)
		return code == 0 && strings.Contains(out, "set-log") && strings.Contains(out, "recover ")
	})
}
