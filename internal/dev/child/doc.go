// Package child ties the processes that a benchmark starts to its own life.
package child
