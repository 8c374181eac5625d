// Package flagvalue parses and validates flag values that several commands share: times, ranges and
// input files.
package flagvalue
