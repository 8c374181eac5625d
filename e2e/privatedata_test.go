package e2e

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

func TestOtherUsersCannotReadTheDataOfANode(t *testing.T) {
	t.Parallel()
	n := testcluster.Start(t, func(o *devcluster.Options) { o.Nodes = 1 }).Nodes()[0]
	post(t, n, `{"device_id":"pump","sensors":{"rpm":1450}}`)
	testenv.Eventually(t, "a Parquet file is written", func() bool { return metric(t, n, "sluice_parquet_rows") > 0 })
	check := func(when string) {
		entries, err := os.ReadDir(n.Data)
		if err != nil || len(entries) == 0 {
			t.Fatalf("%s: %d entries in the data directory: %v", when, len(entries), err)
		}
		for _, entry := range entries {
			if info, err := entry.Info(); err == nil && info.Mode()&0o007 != 0 && entry.Name() != "credentials" {
				t.Errorf("%s: %s has the mode %v", when, entry.Name(), info.Mode())
			}
		}
	}
	check("in a new node")

	if err := n.Terminate(); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"store", "shards"} { // as earlier releases created them
		if err := os.Chmod(filepath.Join(n.Data, name), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	if err := n.Start(); err != nil {
		t.Fatal(err)
	}
	eventuallyPrints(t, n, "query pump", "1450")
	check("after an upgrade")
}
