package testenv

import (
	"cmp"
	"os"
	"path/filepath"
	"testing"
)

// Recording returns the path of a file or directory in SLUICE_DATA, which defaults to shared/data beside the
// repository. It calls [Missing] if the path does not exist.
func Recording(tb testing.TB, name string) string {
	tb.Helper()
	dir := os.Getenv("SLUICE_DATA")
	if !filepath.IsAbs(dir) { // go test changes to the directory of the package
		dir = filepath.Join(moduleRoot(tb), cmp.Or(dir, "../shared/data"))
	}
	path := filepath.Join(dir, name)
	if _, err := os.Stat(path); err != nil {
		Missing(tb, "recording %s is missing from SLUICE_DATA: see Recordings in CONTRIBUTING.md", name)
	}
	return path
}

func moduleRoot(tb testing.TB) string {
	tb.Helper()
	dir, err := os.Getwd()
	for ; err == nil && dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if _, err := os.Stat(filepath.Join(dir, "go.mod")); err == nil {
			return dir
		}
	}
	tb.Fatalf("go.mod not found above the working directory (%v)", err)
	return ""
}
