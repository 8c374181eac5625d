package testenv

import (
	"errors"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
)

// deferredEnv names the file in which "make test" collects the tests that it leaves to "make test-all".
// Each line has the directory of the package, a tab, and a pattern for "go test -run".
const deferredEnv = "TEST_DEFERRED"

// Extended defers a test from "make test" to "make test-all". It implies [Long]. A plain "go test" runs the test.
func Extended(tb testing.TB) {
	tb.Helper()
	Long(tb)
	list := os.Getenv(deferredEnv)
	if list == "" {
		return
	}
	if err := appendDeferred(list, tb.Name()); err != nil {
		tb.Fatalf("defer the test: %v", err)
	} else {
		tb.Skipf("deferred to make test-all")
	}
}

func appendDeferred(list, test string) error {
	dir, err := os.Getwd()
	if err != nil {
		return err
	}
	f, err := os.OpenFile(list, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o644)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(f, "%s\t^%s$\n", dir, strings.ReplaceAll(regexp.QuoteMeta(test), "/", "$/^"))
	return errors.Join(err, f.Close())
}
