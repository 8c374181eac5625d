package e2e

import (
	"bytes"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

// pathsWith lists the files below a directory that contain a text. It skips those that vanish meanwhile.
func pathsWith(dir, text string) (paths []string) {
	_ = filepath.WalkDir(dir, func(path string, _ fs.DirEntry, _ error) error {
		if content, _ := os.ReadFile(path); bytes.Contains(content, []byte(text)) {
			paths = append(paths, path)
		}
		return nil
	})
	return paths
}

func TestNothingIsLeftOnlyWhenNoFileHasTheData(t *testing.T) {
	t.Parallel()
	const secret = "04A1B2C4-9f3k"
	c := testcluster.Start(t, func(o *devcluster.Options) { o.Shards, o.FlushInterval = 2, time.Second })
	n := c.Nodes()[0]
	post(t, n, `{"device_id":"box","sensors":{"card":"`+secret+`"}}`)
	post(t, n, `{"device_id":"stays","sensors":{"rpm":1450}}`)
	testenv.Eventually(t, "the log has the text", func() bool { return len(pathsWith(filepath.Join(n.Data, "wal"), secret)) > 0 })
	aside := filepath.Join(n.Data, "damaged-1")
	if err := os.Mkdir(aside, 0o700); err != nil {
		t.Fatal(err)
	}
	succeeds(t, n, "device", "delete", "box", "--data", "--confirm")
	wants(t, "deletions", succeeds(t, n, "device", "deleted"), "log and snapshots on "+n.ID, "rm -r "+aside)
	if err := os.Remove(aside); err != nil {
		t.Fatal(err)
	}
	testenv.Eventually(t, "nothing is left", func() bool { return strings.Contains(succeeds(t, n, "device", "deleted"), "nothing") })
	for _, node := range c.Nodes() {
		if paths := pathsWith(node.Data, secret); len(paths) > 0 {
			t.Errorf("the text is still in %q", paths)
		}
		if err := node.Kill(); err != nil {
			t.Fatal(err)
		}
	}
	for _, node := range c.Nodes() {
		if err := node.Start(); err != nil {
			t.Fatal(err)
		}
	}
	eventuallyPrints(t, n, "query stays", "1450")
	eventuallyPrints(t, n, "device deleted", "nothing")
}
