package testenv

import (
	"os"
	"testing"
)

// Missing ends a test whose prerequisite is absent. The test fails if the
// environment variable CI is set, and is skipped otherwise.
func Missing(tb testing.TB, format string, args ...any) {
	tb.Helper()
	if os.Getenv("CI") != "" {
		tb.Fatalf(format+" (required because CI is set)", args...)
	} else {
		tb.Skipf(format, args...)
	}
}

// Long skips the test under "go test -short".
func Long(tb testing.TB) {
	tb.Helper()
	if testing.Short() {
		tb.Skip("not run with -short")
	}
}
