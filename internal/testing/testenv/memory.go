package testenv

import (
	"fmt"
	"os"
	"os/exec"
	"testing"
)

// UnderMemoryCap runs the body of a top-level test in a new process with that memory limit. The kernel refuses to allocate
// more than twice as much, except under the race detector, which maps far more than it uses.
func UnderMemoryCap(t *testing.T, mebibytes int, body func()) {
	t.Helper()
	const marker = "SLUICE_TEST_CAPPED"
	if os.Getenv(marker) == t.Name() {
		body()
		return
	}
	script := `exec "$@"`
	if !Race {
		script = fmt.Sprintf("ulimit -d %d && %s", 2*mebibytes<<10, script)
	}
	cmd := exec.CommandContext(t.Context(), "sh", "-c", script, "sh", os.Args[0], "-test.v", "-test.timeout=5m", "-test.run=^"+t.Name()+"$")
	// The stacks of threads count towards the cap, so their number must not depend on the machine.
	cmd.Env = append(os.Environ(), marker+"="+t.Name(), fmt.Sprintf("GOMEMLIMIT=%dMiB", mebibytes), "GOMAXPROCS=2")
	out, err := cmd.CombinedOutput()
	t.Logf("%s", out)
	if err != nil {
		t.Fatalf("with a memory limit of %d MiB: %v", mebibytes, err)
	}
}
