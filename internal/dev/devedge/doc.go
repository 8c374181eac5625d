// Package devedge runs an edge agent as a child process on loopback, for tests, benchmarks and the demo.
package devedge
