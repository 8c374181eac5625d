package e2e

import (
	"path/filepath"
	"testing"

	"github.com/sluice-iot/sluice/internal/dev/devcluster"
)

// TestSourcesRefillARestoredCluster restores the earlier of two backups. No message has a timestamp.
func TestSourcesRefillARestoredCluster(t *testing.T) {
	t.Parallel()
	single := func(o *devcluster.Options) { o.Nodes = 1 }
	var secret string // which encrypts the passwords of the connectors
	r := startConnectorRig(t, single, func(o *devcluster.Options) { secret = filepath.Join(o.Dir, "secret") })
	backups := newRepository(t)
	r.define()
	r.send(20)
	r.awaitDelivery()
	earlier := backups.json(t, r.node(), "create")
	r.send(20)
	r.awaitDelivery()
	backups.run(t, r.node(), "create")
	if err := r.node().Kill(); err != nil {
		t.Fatal(err)
	}

	r.cluster = standby(t, single)
	backups.run(t, r.node(), "restore", "--replicas", "1", "--backup", earlier.ID, "--secret-file", secret)
	wants(t, "the hold", asAdmin(t, r.node(), "cluster resume --confirm"), "\nsource ", "\nsink ", "resumed")
	r.send(20)
	r.awaitDelivery()
	r.checkRows()
	r.checkStream("Kafka", r.readKafka)
	r.checkStream("NATS", r.readNATS)
	if got, want := len(r.readNATS()), r.sent*len(connectorDevices); got != want {
		t.Errorf("the sink's stream has %d messages, want %d", got, want)
	}
}
