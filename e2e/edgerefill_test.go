package e2e

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/dev/devedge"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

func TestEdgeRefillsAClusterThatWentBack(t *testing.T) {
	t.Parallel()
	c := testcluster.Start(t, edgeNode)
	node, s := c.Nodes()[0], startEdge(t, c, "plant", "")
	backups, snapshot := newRepository(t), filepath.Join(t.TempDir(), "snapshot")
	s.count("plant-a", 0, 100)
	s.await(devedge.Drained)
	backups.run(t, node, "create")
	s.must(node.Kill())
	s.must(exec.Command("cp", "-a", node.Data, snapshot).Run())
	s.must(node.Start())
	s.count("plant-a", 100, 200)
	s.await(devedge.Drained)

	t.Log("the disk is rolled back")
	s.must(node.Kill())
	s.must(os.RemoveAll(node.Data))
	s.must(exec.Command("mv", snapshot, node.Data).Run())
	s.count("plant-a", 200, 300)
	s.must(node.Start())
	storedOnce(t, node, "plant-a", 300)

	t.Log("the backup is restored on an empty node")
	s.must(node.Kill())
	s.restart()
	s.count("plant-a", 300, 400)
	restoreInPlace(t, node, backups)
	storedOnce(t, node, "plant-a", 400)
	if status := s.await(devedge.Drained); len(status.Losses) > 0 {
		t.Errorf("losses: %+v", status.Losses)
	}
}

func restoreInPlace(t *testing.T, node *devcluster.Node, backups *repository) {
	startEmpty(t, node)
	testenv.Eventually(t, "the restore is accepted", func() bool {
		stdout, stderr, code := try(t, backups.args(node, "restore", "--replicas", "1")...)
		t.Log(stdout, stderr)
		return code == 0
	})
}
