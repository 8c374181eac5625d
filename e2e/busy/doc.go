// Package busy runs a cluster of three nodes beside clients that send or connect too much. It has only tests.
//
// The test follows an operator who finds and restrains them. The benchmark, which "make bench-busy" runs, measures a quiet
// client beside a backlog and beside a flood. TEST_CHILD_BINARY selects another executable.
package busy
