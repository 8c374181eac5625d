package e2e

import (
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
)

const pythonSource = "PYTHONPATH=../clients/python/src"

func runIn(t testing.TB, dir string, env []string, args ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), args[0], args[1:]...)
	cmd.Dir, cmd.Env = dir, append(os.Environ(), env...)
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %v\n%s", args, err, out)
	}
	return string(out)
}

// TestPythonClient installs the package outside the checkout, from a git URL and from a wheel, and tests the latter.
func TestPythonClient(t *testing.T) {
	t.Parallel()
	python, dir := pythonOfExamples(t), t.TempDir()
	if err := os.CopyFS(filepath.Join(dir, "repository/clients/python"), os.DirFS("../clients/python")); err != nil {
		t.Fatal(err)
	}
	runIn(t, dir, []string{"PYTHON=" + python, "PIP_NO_INDEX=1", "PIP_NO_DEPS=1", "PIP_NO_CACHE_DIR=1"}, "sh", "-ec", `
		(cd repository && git init -q && git add . && git -c user.name=test -c user.email=test@example.net commit -qm client)
		$PYTHON -m pip install --no-build-isolation --target from-git "git+file://$PWD/repository#subdirectory=clients/python"
		$PYTHON -m pip wheel --no-build-isolation repository/clients/python
		$PYTHON -m pip install --target from-wheel sluice_iot-*.whl
		test -f from-wheel/sluice/py.typed
		diff -r -x __pycache__ from-git/sluice from-wheel/sluice`)

	nodes := testcluster.Start(t, withShards(3), func(o *devcluster.Options) { o.Secure = true }).Nodes()
	token, err := clientOf(t, nodes[0]).CreateToken(t.Context(), v1.TokenRequest{Name: "python", Role: rbac.Operator, Expires: "1d"})
	if err != nil {
		t.Fatal(err)
	}
	var urls, pids []string
	for _, n := range nodes {
		urls, pids = append(urls, n.URL()), append(pids, fmt.Sprint(n.PID))
	}
	t.Log(runIn(t, dir, []string{
		"PYTHONPATH=from-wheel", "NODE_PIDS=" + strings.Join(pids, " "),
		"SLUICE_API=" + strings.Join(urls, ","), "SLUICE_API_CA=" + nodes[0].CA, "SLUICE_TOKEN=" + token.Secret,
	}, cmp.Or(os.Getenv("CLIENT_PYTHON"), python), "-m", "pytest", "-q", "--tb=short", "repository/clients/python/tests"))
}

func BenchmarkPythonBesideExport(b *testing.B) {
	python, n := pythonOfExamples(b), testcluster.Start(b).Nodes()[0]
	b.Log(runIn(b, ".", []string{pythonSource, "SLUICE_API=" + n.URL()}, python, "../clients/python/tests/benchmark.py", binary))
}
