package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/sluice-iot/sluice/internal/dev/devcluster"
)

var releaseFingerprint = strings.Repeat("5a", 32)

// makeIdentities gives the data of a release credentials, rights and a deleted device.
func makeIdentities(t *testing.T, n *devcluster.Node) {
	t.Helper()
	file := func(name, text string) string {
		path := filepath.Join(t.TempDir(), name)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	for _, args := range [][]string{
		{"device", "register", "press-3", "--fingerprint", releaseFingerprint},
		{"device", "register", "press-old", "--token"},
		{"policy", "set", "site", file("site.yaml", "dry_run: true\nrules:\n  - {allow: subscribe, topics: site/#}\n")},
		{"template", "set", "lamps", file("lamps.json", `{"Parameters":{"SerialNumber":{"Type":"String"}},
			"Resources":{"thing":{"Type":"AWS::IoT::Thing","Properties":{"ThingName":{"Ref":"SerialNumber"}}}}}`)},
		{"claim", "create", "lamps", "--expires", "87600h"},
		{"token", "create", "alice", "--role", "viewer"},
	} {
		if _, stderr, code := try(t, append(args, "--api", "http://"+n.HTTP)...); code != 0 { // what is secret is announced there
			t.Fatalf("%v: %s", args, stderr)
		}
	}
	if got := post(t, n, `{"device_id":"press-old","sensors":{"temperature":1}}`); got.Applied != 1 {
		t.Fatalf("published: %+v", got)
	}
	succeeds(t, n, "device", "delete", "press-old", "--data", "--confirm")
}

// wantIdentities are those of makeIdentities.
func wantIdentities(t *testing.T, a, b *devcluster.Node) {
	t.Helper()
	wants(t, "credentials", succeeds(t, a, "device", "credentials", "press-3"), releaseFingerprint)
	wants(t, "deletions", succeeds(t, b, "device", "deleted"), "press-old")
	wants(t, "policies", succeeds(t, a, "policy", "show", "site"), "site/#")
	wants(t, "templates", succeeds(t, b, "template", "list"), "SerialNumber")
	wants(t, "claims", succeeds(t, a, "claim", "list"), "lamps")
	wants(t, "tokens", succeeds(t, b, "token", "list"), "alice")
	wants(t, "authority", succeeds(t, a, "cert", "authority", "show"), "CN=Sluice ")
	succeeds(t, a, "audit", "verify")
}
