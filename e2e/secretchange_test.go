package e2e

import (
	"crypto/tls"
	"crypto/x509"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/lib/tcp"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

// TestASecretAndAnAuthorityAreReplacedWhileTheClusterRuns, as after the theft of a node: one node after the other starts
// again, and the others go on.
func TestASecretAndAnAuthorityAreReplacedWhileTheClusterRuns(t *testing.T) {
	testcluster.Simulate(t, testASecretAndAnAuthorityAreReplacedWhileTheClusterRuns)
}

func testASecretAndAnAuthorityAreReplacedWhileTheClusterRuns(t *testing.T) {
	dir := ""
	c := testcluster.Start(t, func(o *devcluster.Options) { dir, o.Secure, o.Shards = o.Dir, true, 3 })
	nodes := c.Nodes()
	first, last := nodes[0], nodes[2]
	ask := func(args ...string) (string, string) {
		stdout, stderr, _ := try(t, append(args, "--api", first.URL(), "--api-ca", first.CA, "--token-file", filepath.Join(first.Data, "admin.token"))...)
		return stdout, stderr
	}
	succeed := func(args ...string) string {
		t.Helper()
		stdout, stderr := ask(args...)
		if stdout == "" {
			t.Fatalf("sluice %v: %s", args, stderr)
		}
		return stdout
	}
	testenv.Eventually(t, "the cluster has an authority", func() bool { out, _ := ask("cert", "authority"); return out != "" })

	text, err := os.ReadFile(filepath.Join(dir, "authority", "secret"))
	if err != nil {
		t.Fatal(err)
	}
	before, after := strings.TrimSpace(string(text)), "the secret of tomorrow"
	commands := map[*devcluster.Node][]string{}
	for i, step := range []struct{ secret, other string }{{before, after}, {after, before}, {after, ""}} {
		for _, n := range nodes {
			if i == 0 {
				commands[n] = n.Cmd
			}
			if err := n.Terminate(); err != nil {
				t.Fatal(err)
			}
			n.Cmd = append([]string{"env", "SLUICE_CLUSTER_SECRET=" + step.secret, "SLUICE_CLUSTER_OTHER_SECRET=" + step.other}, commands[n]...)
			restartNode(t, n)
		}
		testenv.Eventually(t, "the status says whether another secret counts", func() bool {
			out, _ := ask("status")
			return strings.Contains(out, "SHARD") && strings.Contains(out, "cluster.other_secret is also accepted") == (step.other != "") && !strings.Contains(out, "cannot decrypt the key")
		})
	}

	old := succeed("cert", "authority", "--pem", "nodes")
	succeed("cert", "authority", "replace", "begin")
	both := succeed("cert", "authority", "--pem", "nodes")
	if !strings.HasPrefix(both, old) || len(both) == len(old) {
		t.Fatalf("people should trust both:\n%s", both)
	}
	if err := os.WriteFile(first.CA, []byte(both), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := last.Terminate(); err != nil {
		t.Fatal(err)
	}
	testenv.Eventually(t, "a node that is away keeps the new authority from signing", func() bool {
		_, stderr := ask("cert", "authority", "replace", "switch")
		return strings.Contains(stderr, "n2 would no longer trust the other nodes when it returns: start it first, or evict it")
	})
	restartNode(t, last)
	testenv.Eventually(t, "the new authority signs", func() bool { out, _ := ask("cert", "authority", "replace", "switch"); return out != "" })
	trusts := func(ca string) bool {
		conf := &tls.Config{RootCAs: x509.NewCertPool()}
		conf.RootCAs.AppendCertsFromPEM([]byte(ca))
		for _, n := range nodes {
			conn, err := tcp.DialTLS(t.Context(), nil, n.MQTT, conf)
			if err != nil {
				return false
			}
			_ = conn.Close()
		}
		return true
	}
	testenv.Eventually(t, "all nodes have certificates of the new authority", func() bool { return trusts(both[len(old):]) })
	succeed("cert", "authority", "replace", "finish")
	if now := succeed("cert", "authority", "--pem", "nodes"); now != both[len(old):] || trusts(old) {
		t.Errorf("the old authority is trusted:\n%s", now)
	}
	if err := last.Terminate(); err != nil {
		t.Fatal(err)
	}
	restartNode(t, last)
	succeed("cluster", "invite", "n3")
}
