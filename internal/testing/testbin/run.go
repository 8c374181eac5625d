package testbin

import (
	"fmt"
	"os"
	"path/filepath"
)

// dir holds executables and race reports while Run is active.
var dir string

// Run calls tests and returns its exit code, or 1 if a child process reported a
// data race. It prints the reports and removes the executables.
func Run(tests func() int) int {
	code, err := run(tests)
	if err != nil {
		fmt.Fprintln(os.Stderr, "FAIL:", err)
		return 1
	}
	return code
}

func run(tests func() int) (code int, err error) {
	if dir, err = os.MkdirTemp("", "sluice-testbin-"); err != nil {
		return 0, err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	// The detector writes each report to log_path.PID at once, so it survives
	// SIGKILL. By default it also delays every exit by a second.
	prefix := filepath.Join(dir, "race")
	if err := os.Setenv("GORACE", fmt.Sprintf(`atexit_sleep_ms=0 %s log_path="%s"`, os.Getenv("GORACE"), prefix)); err != nil {
		return 0, err
	}
	if procs := os.Getenv("TEST_CHILD_GOMAXPROCS"); procs != "" {
		if err := os.Setenv("GOMAXPROCS", procs); err != nil {
			return 0, err
		}
	}
	code = tests()
	return code, checkReports(prefix)
}

func checkReports(prefix string) error {
	paths, err := filepath.Glob(prefix + ".*")
	if err != nil || len(paths) == 0 {
		return err
	}
	var reports []byte
	for _, path := range paths {
		text, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		reports = append(reports, text...)
	}
	return fmt.Errorf("race detected in a child process:\n%s", reports)
}
