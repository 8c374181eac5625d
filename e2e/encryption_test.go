package e2e

import (
	"bytes"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/sluice-iot/sluice/cluster/snapfile"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
	"github.com/sluice-iot/sluice/wal"
)

// filesWith lists the files of a node that contain a text, its unlinked open files included.
func filesWith(t *testing.T, n *devcluster.Node, text string) (found []string) {
	t.Helper()
	look := func(path, name string) {
		if b, err := os.ReadFile(path); err == nil && bytes.Contains(b, []byte(text)) { // it may just have been removed
			found = append(found, strings.TrimPrefix(name, n.Data+"/"))
		}
	}
	_ = filepath.WalkDir(n.Data, func(path string, d fs.DirEntry, err error) error {
		if err == nil && d.Type().IsRegular() {
			look(path, path)
		}
		return nil
	})
	open, _ := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", n.PID))
	for _, fd := range open {
		if name, _ := os.Readlink(fd); strings.HasPrefix(name, n.Data) && strings.HasSuffix(name, "(deleted)") {
			look(fd, name)
		}
	}
	return found
}

// TestSnapshotsAreEncryptedWithTheLog from plain snapshots over a rotation, a missing key and a recovery to a restore under another key.
func TestSnapshotsAreEncryptedWithTheLog(t *testing.T) {
	t.Parallel()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	first, second, third := strings.Repeat("11", 32), strings.Repeat("22", 32), strings.Repeat("33", 32)
	c := testcluster.Start(t, func(o *devcluster.Options) {
		o.Nodes, o.Shards, o.Environ = 1, 1, []string{"SLUICE_WAL_SNAPSHOT_KIB=64"}
	})
	n := c.Nodes()[0]
	command := n.Cmd
	restart := func(keys string) {
		must(n.Kill())
		n.Cmd = append([]string{"env", "SLUICE_WAL_ENCRYPTION_ENABLED=true", "SLUICE_WAL_ENCRYPTION_KEY=" + keys}, command...)
		must(n.Start())
		must(n.WaitReady(t.Context()))
	}
	allUnder := func(n *devcluster.Node, key string) {
		t.Helper()
		keys, err := wal.ParseKeys(key)
		must(err)
		testenv.Eventually(t, "all snapshots are under "+keys[0].String(), func() bool {
			all, err := snapfile.Keys(n.Data)
			for _, s := range all {
				if s.Key != keys[0].ID() {
					return false
				}
			}
			return err == nil && len(all) > 0
		})
	}
	// Shadows go to spill files and snapshots, and audited names to the spool, all without compression.
	fill := func(marker string) {
		for i := range 40 {
			send(t, c.Nodes(), fmt.Sprintf("$aws/things/%s-%d/shadow/update", marker, i), fmt.Sprintf(`{"state":{"reported":{"a":%q}}}`, strings.Repeat(marker, 4000/len(marker))), false)
		}
		succeeds(t, n, "device", "register", marker, "--fingerprint", fmt.Sprintf("%064x", marker))
	}
	fill("EARLIER")
	testenv.Eventually(t, "plain snapshot and audit spool", func() bool {
		found := strings.Join(filesWith(t, n, "EARLIER"), " ")
		return strings.Contains(found, "state.bin") && strings.Contains(found, "audit/spool")
	})

	restart(first)
	fill("LATER")
	allUnder(n, first)
	if found := filesWith(t, n, "LATER"); len(found) > 0 {
		t.Errorf("plain text in %v", found)
	}
	for _, name := range filesWith(t, n, "EARLIER") {
		if !strings.HasPrefix(name, "wal/") && !strings.Contains(name, ".tmp/") { // segments stay until they are recycled
			t.Errorf("plain text from before in %s", name)
		}
	}

	restart(second + "," + first)
	allUnder(n, second)
	must(n.Kill())
	keysFor := func(keys string, args ...string) string {
		cmd := testcluster.Command(t, args...)
		cmd.Env = append(os.Environ(), "SLUICE_WAL_ENCRYPTION_ENABLED=true", "SLUICE_WAL_ENCRYPTION_KEY="+keys)
		out, _ := cmd.CombinedOutput()
		return string(out)
	}
	wants(t, "wal verify", keysFor(second+","+first, "wal", "verify", n.Data), "all good")
	wants(t, "wal stat", keysFor(second+","+first, "wal", "stat", n.Data), "SNAPSHOT", "/snapshots/")
	wants(t, "recover", keysFor(second+","+first, "cluster", "recover", "--config", configOf(n)), "SHARD", "has a quorum")
	wants(t, "start with a wrong key", keysFor(third, "node", "--config", configOf(n)), "key is missing")
	restart(second + "," + first)
	wants(t, "shadow", succeeds(t, n, "shadow", "get", "EARLIER-7"), "EARLIEREARLIER")

	repository := newRepository(t)
	repository.run(t, n, "create")
	restored := standby(t, func(o *devcluster.Options) {
		o.Nodes, o.Environ = 1, []string{"SLUICE_WAL_ENCRYPTION_ENABLED=true", "SLUICE_WAL_ENCRYPTION_KEY=" + third}
	}).Nodes()[0]
	repository.run(t, restored, "restore")
	if found := filesWith(t, restored, "LATER"); len(found) > 0 {
		t.Errorf("plain text after a restore in %v", found)
	}
	wants(t, "restored shadow", succeeds(t, restored, "shadow", "get", "LATER-7"), "LATERLATER")
}
