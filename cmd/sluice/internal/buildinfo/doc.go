// Package buildinfo holds the version and revision of the running binary.
package buildinfo
