package e2e

import (
	"bytes"
	"errors"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/sluice-iot/sluice/api"
	"github.com/sluice-iot/sluice/api/client"
	"github.com/sluice-iot/sluice/bench/devcluster"
)

// TestAClosedAPIAsksForTokensOnEveryNode from the first token, which whoever has the data directory makes, to the last
// trace of the secrets: there is none.
func TestAClosedAPIAsksForTokensOnEveryNode(t *testing.T) {
	var dir string
	c := start(t, func(o *devcluster.Options) {
		o.Environ, o.LogLevel = []string{"SLUICE_HTTP_AUTH_ANONYMOUS=none"}, "debug"
		dir = o.Dir
	})
	n0, n2 := c.Nodes()[0], c.Nodes()[2]
	t.Setenv("HOME", t.TempDir())
	t.Setenv("SLUICE_TOKEN", "")
	fails(t, n0, "SLUICE_TOKEN", "status")

	create := func(name, role string) string {
		t.Helper()
		secret, stderr, code := try(t, "token", "create", name, "--role", role, "--token-file", filepath.Join(n0.Data, "admin.token"), "--api", "http://"+n0.HTTP)
		if code != 0 || !strings.Contains(stderr, "not shown again") {
			t.Fatalf("exit code %d: %s", code, stderr)
		}
		return strings.TrimSpace(secret)
	}
	admin, telemetry := create("alice", "admin"), create("telegraf", "telemetry")

	// What was made on one node counts on another at once.
	sender, err := client.New(client.Config{URL: "http://" + n2.HTTP, Token: telemetry})
	if err != nil {
		t.Fatal(err)
	}
	if counts, err := sender.Publish(t.Context(), []byte(`{"device_id":"d1","sensors":{"t":1}}`), ""); err != nil || counts.Applied != 1 {
		t.Errorf("telemetry: %+v, %v", counts, err)
	}
	var refused *client.Error
	if _, err := sender.Device(t.Context(), "d1"); !errors.As(err, &refused) || refused.Status != http.StatusForbidden || !strings.Contains(refused.Detail, "the role viewer") {
		t.Errorf("reading with it: %v", err)
	}
	t.Setenv("SLUICE_TOKEN", admin)
	wants(t, "status", succeeds(t, n2, "status"), "cluster ")
	await(t, "the use of a token is known on every node", func() bool {
		return !strings.Contains(succeeds(t, n0, "token", "list"), "never")
	})
	wants(t, "revoke", succeeds(t, n0, "token", "revoke", "telegraf"), "telegraf revoked")
	if _, err := sender.Publish(t.Context(), []byte(`{"device_id":"d1","sensors":{"t":2}}`), ""); !errors.As(err, &refused) || refused.Status != http.StatusUnauthorized {
		t.Errorf("after it was revoked: %v", err)
	}

	// A node that starts again knows the tokens as soon as it answers.
	if err := n2.Kill(); err != nil {
		t.Fatal(err)
	}
	if err := n2.Start(); err != nil {
		t.Fatal(err)
	}
	await(t, "the node is back", func() bool {
		_, stderr, code := try(t, "status", "--api", "http://"+n2.HTTP)
		if strings.Contains(stderr, ": 401 ") {
			t.Fatalf("a good token is refused: %s", stderr)
		}
		return code == 0
	})

	for name, secret := range map[string]string{"admin": admin, "telemetry": telemetry} {
		secret = secret[strings.LastIndexByte(secret, '_')+1:]
		err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
			if err != nil || !d.Type().IsRegular() {
				return nil // it may just have been removed
			}
			if text, err := os.ReadFile(path); err == nil && bytes.Contains(text, []byte(secret)) {
				t.Errorf("the %s token is in %s", name, path)
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
}

// TestAnOpenAPISaysSo and works as before for those who know nothing of tokens, or show any.
func TestAnOpenAPISaysSo(t *testing.T) {
	c := start(t)
	t.Setenv("HOME", t.TempDir())
	eventuallyPrints(t, c.Nodes()[0], "status", "note: the HTTP API is open", "http.auth.anonymous", "(n0, n1, n2)")
	cl, err := client.New(client.Config{URL: "http://" + c.Nodes()[1].HTTP, Token: "anything"})
	if err != nil {
		t.Fatal(err)
	}
	if err := cl.Drain(t.Context(), "n9"); !errors.As(err, new(*client.Error)) || !strings.Contains(err.Error(), "404") {
		t.Errorf("an operator's act: %v", err)
	}
	var st api.Status
	if st, err = cl.Status(t.Context()); err != nil || len(st.Alarms) > 0 {
		t.Errorf("alarms of a new cluster: %q, %v", st.Alarms, err)
	}
}
