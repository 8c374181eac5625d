package testbin

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

// Variant selects an executable. The zero value is the regular sluice binary.
type Variant struct {
	Package string // main package; default cmd/sluice
	Tags    string // comma-separated build tags
	Version string // overrides main.version
}

// BinaryEnv names an existing file to use as the regular sluice binary, by its absolute path.
const BinaryEnv = "TEST_CHILD_BINARY"

// builds maps a Variant to the function that builds it once.
var builds sync.Map

// Sluice returns the path of the regular binary. It skips the test under -short.
func Sluice(tb testing.TB) string {
	tb.Helper()
	return Variant{}.Path(tb)
}

// WithClock returns the path of the binary with an adjustable clock.
func WithClock(tb testing.TB) string {
	tb.Helper()
	return Variant{Tags: "testclock"}.Path(tb)
}

// Mutations returns the path of the binary with injectable bugs and an
// adjustable clock. It leaves the test to "make test-all".
func Mutations(tb testing.TB) string {
	tb.Helper()
	testenv.Extended(tb)
	return Variant{Tags: "mutations"}.Path(tb)
}

// Path is like Build, but fails the test on an error and skips it under -short.
func (v Variant) Path(tb testing.TB) string {
	tb.Helper()
	testenv.Long(tb)
	binary, err := v.Build()
	if err != nil {
		tb.Fatal(err)
	}
	return binary
}

// Build returns the path of the executable, which it builds on first use.
func (v Variant) Build() (string, error) {
	once, _ := builds.LoadOrStore(v, sync.OnceValues(v.build))
	return once.(func() (string, error))()
}

func (v Variant) build() (string, error) {
	if dir == "" {
		return "", errors.New("TestMain must call testbin.Run")
	}
	target, err := os.MkdirTemp(dir, "bin-")
	if err != nil {
		return "", err
	}
	pkg := cmp.Or(v.Package, "github.com/sluice-iot/sluice/cmd/sluice")
	binary := filepath.Join(target, path.Base(pkg))
	if given := os.Getenv(BinaryEnv); given != "" && v == (Variant{}) {
		// Through a link, the program would print another path than the one that tests know.
		return binary, exec.Command("cp", given, binary).Run()
	}
	cmd := v.command(pkg, binary)
	cmd.Env = append(os.Environ(), "GOMAXPROCS=")
	if out, err := cmd.CombinedOutput(); err != nil {
		return "", fmt.Errorf("build %s: %w\n%s", pkg, err, out)
	}
	return binary, nil
}

// command returns the command that builds a main package.
func (v Variant) command(pkg, binary string) *exec.Cmd {
	if v.Package != "" && v.Tags == "" && !testenv.Race {
		if script := buildScript(pkg); script != "" {
			return exec.Command(script, binary, v.Version)
		}
	}
	// Unlike "go build", "go run" strips the executable and keeps it in the build
	// cache, so test packages share one link. "-exec cp" copies it from there.
	args := []string{"run", "-exec", "cp", "-tags=" + v.Tags}
	if v.Version != "" {
		args = append(args, "-ldflags=-X main.version="+v.Version)
	}
	if testenv.Race {
		args = append(args, "-race")
	}
	return exec.Command("go", append(args, pkg, binary)...)
}

// buildScript returns the path of the build.sh that builds a package for releases, or "" if the package has none.
func buildScript(pkg string) string {
	list := exec.Command("go", "list", "-find", "-f", "{{.Dir}}", pkg)
	out, err := list.Output()
	if err != nil {
		return "" // the build reports the cause
	}
	script := filepath.Join(strings.TrimSpace(string(out)), "build.sh")
	if _, err := os.Stat(script); err != nil {
		return ""
	}
	return script
}
