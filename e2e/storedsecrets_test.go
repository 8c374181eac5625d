package e2e

import (
	"bytes"
	"encoding/hex"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

func TestStoredSecretsAreEncryptedAndSurviveANewSecret(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("coap-client-openssl"); err != nil {
		testenv.Missing(t, "install libcoap3-bin")
	}
	withSecret := func(secret string) func(*devcluster.Options) {
		return func(o *devcluster.Options) {
			o.Nodes = 1
			withCoAP(t)(o)
			o.Environ = append(o.Environ, "SLUICE_CLUSTER_SECRET="+secret)
		}
	}
	const first = "the secret of the first cluster"
	n := testcluster.Start(t, withShards(1), withSecret(first)).Nodes()[0]
	const key = "s3cret-of-the-meter"
	dir := t.TempDir()
	os.WriteFile(dir+"/psk", []byte(hex.EncodeToString([]byte(key))), 0o600)
	os.WriteFile(dir+"/secret", []byte(first), 0o600)
	o := operatorAt{t, n, []string{"LAKE_PASSWORD=s3cret"}}
	o.run(0, "", "device register meter --psk-file "+dir+"/psk")
	template, _, _ := strings.Cut(settingsWithSecrets, "---")
	settings := template + `---
{kind: sink, name: lake, spec: {type: kafka, servers: ["` + n.HTTP + `"], topic: t, sasl: plain, user: u, password: {env: LAKE_PASSWORD}}}`
	o.run(0, settings, "apply -f -")
	filepath.WalkDir(n.Data, func(path string, _ fs.DirEntry, _ error) error {
		if text, _ := os.ReadFile(path); bytes.Contains(text, []byte("s3cret")) {
			t.Errorf("%s has a secret in plain text", path)
		}
		return nil
	})
	backups := newRepository(t)
	backups.run(t, n, "create")

	o.node = standby(t, withSecret("the secret of the second cluster")).Nodes()[0]
	backups.run(t, o.node, "restore", "--replicas", "1", "--secret-file", dir+"/secret")
	o.run(0, settings, "apply -f - --check")
	testenv.Eventually(t, "the meter logs in to the restored cluster", func() bool {
		return strings.Contains(coapPost(t, "coaps://"+o.node.CoAPS+"/devices/meter/telemetry", coapReading, "-u", "meter", "-k", key), "c:2.04")
	})
}
