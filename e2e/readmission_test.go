package e2e

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/sluice-iot/sluice/internal/testing/testcluster"
)

func TestOnlyARegistrationOrConfirmationReadmitsADeletedDevice(t *testing.T) {
	testcluster.Simulate(t, func(t *testing.T) {
		n := testcluster.Start(t).Nodes()[0]
		run := func(args ...string) string {
			t.Helper()
			out, told, code := try(t, append(args, "--api", "http://"+n.HTTP)...)
			if code != 0 {
				t.Fatalf("%q has exit code %d: %s%s", args, code, out, told)
			}
			return out + told
		}
		file := filepath.Join(t.TempDir(), "groups.yaml")
		if err := os.WriteFile(file, []byte("{kind: group, name: site, spec: {devices: [erased, kept, open, fresh]}}"), 0o600); err != nil {
			t.Fatal(err)
		}
		run("device", "register", "erased", "--token")
		run("device", "register", "kept", "--token")
		post(t, n, `{"device_id":"open","sensors":{"t":1}}`)
		run("device", "delete", "erased", "open", "--data", "--confirm")
		run("device", "delete", "kept")

		for range 2 {
			wants(t, "apply", run("apply", "-f", file, "--owner", "platform"), "deleted devices are skipped: 3")
		}
		if out, told, code := try(t, "group", "add", "site", "erased", "--api", "http://"+n.HTTP); code != 1 {
			t.Errorf("adding a deleted device has exit code %d: %s%s", code, out, told)
		}
		fails(t, n, "was deleted", "device", "attributes", "set", "erased", "room=1")
		for _, id := range []string{"erased", "kept", "open"} {
			fails(t, n, "404", "device", "show", id)
		}
		wants(t, "a new device", run("device", "attributes", "get", "fresh"), "site")

		run("device", "register", "kept", "--token")
		run("apply", "-f", file, "--owner", "platform")
		wants(t, "a registered device", run("device", "attributes", "get", "kept"), "site")
		run("apply", "-f", file, "--owner", "platform", "--confirm")
		wants(t, "a confirmed device", run("device", "attributes", "get", "erased"), "site")
	})
}
