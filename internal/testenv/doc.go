// Package testenv decides whether a test runs in the current environment.
//
// A test that is slow, or that needs anything other than Go, calls [Long]
// first, which keeps it out of "make check". If a prerequisite turns out to be
// absent, it calls [Missing]:
//
//	testenv.Long(t)
//	if _, err := exec.LookPath("tmux"); err != nil {
//		testenv.Missing(t, "tmux is not installed: run make test-deps")
//	}
package testenv
