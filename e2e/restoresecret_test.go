package e2e

import (
	"testing"

	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
)

func TestRestoreAsksForTheSecretOfPreSharedKeys(t *testing.T) {
	testcluster.Simulate(t, testRestoreAsksForTheSecretOfPreSharedKeys)
}

func testRestoreAsksForTheSecretOfPreSharedKeys(t *testing.T) {
	withSecret := func(secret string) func(*devcluster.Options) {
		return func(o *devcluster.Options) {
			o.Nodes = 1
			o.Environ = append(o.Environ, "SLUICE_CLUSTER_SECRET="+secret)
		}
	}
	const first = "the secret of the first cluster"
	n := testcluster.Start(t, withShards(1), withSecret(first)).Nodes()[0]
	o := operatorAt{t, n, nil}
	o.run(0, "", "notify set webhook hook --to http://"+n.HTTP+"/unused")
	onlyReceiver := newRepository(t)
	onlyReceiver.run(t, n, "create")
	o.run(0, "", "device register boiler --psk")
	backups := newRepository(t)
	backups.run(t, n, "create")

	n = standby(t, withSecret("the secret of the second cluster")).Nodes()[0]
	wants(t, "the dry run", onlyReceiver.run(t, n, "restore", "--replicas", "1", "--dry-run"), "receiver hook is unusable")
	const refusal = "pre-shared keys that are encrypted with another cluster.secret: pass the old cluster's secret with --secret-file"
	backups.refuses(t, n, refusal, "restore", "--replicas", "1", "--dry-run")
	backups.refuses(t, n, refusal, "restore", "--replicas", "1")
	backups.refuses(t, n, refusal, "restore", "--replicas", "1", "--secret-file", fileWith(t, "the secret of a third cluster"))
	backups.run(t, n, "restore", "--replicas", "1", "--dry-run", "--secret-file", fileWith(t, first))
	wants(t, "the restore", backups.run(t, n, "restore", "--replicas", "1", "--without-authority"), "pre-shared keys is unusable")
}
