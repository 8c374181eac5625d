package compare

import (
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

func TestFloorHasWhatItAcknowledgesInTwoLogs(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	cfg := config()
	cfg.Systems, cfg.Floor, cfg.Dir = []string{"floor"}, filepath.Join(t.TempDir(), "floor"), t.TempDir()
	if out, err := exec.Command("go", "build", "-o", cfg.Floor, "../floor/cmd/floor").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	res, err := Run(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	if c := res.Report().Checks; len(c) != 1 || !c[0].Passed || res.Systems[0].Loads["500"].CPU <= 0 {
		t.Fatalf("got %+v and %+v", c, res.Systems[0].Loads["500"])
	}
	nodes, err := filepath.Glob(filepath.Join(cfg.Dir, "*", "n?"))
	if err != nil {
		t.Fatal(err)
	}
	if all, fewer := checkFloor(nodes, 1000), checkFloor(nodes[1:], 1000); !all.Passed || fewer.Passed {
		t.Errorf("all logs: %+v; without those of a node: %+v", all, fewer)
	}
}
