// Package testenv decides whether a test runs in the current environment.
//
// A test that is slow or needs PostgreSQL calls [Long] first, which keeps it out
// of "make check". A test that needs another program, root or a second build of
// Sluice calls [Extended] instead, which also moves it from "make test" to
// "make test-all". If a prerequisite turns out to be absent, it calls [Missing]:
//
//	testenv.Extended(t)
//	if _, err := exec.LookPath("tmux"); err != nil {
//		testenv.Missing(t, "tmux is not installed: run make test-deps")
//	}
package testenv
