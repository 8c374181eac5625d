// Package progress reports the progress of long operations on standard error.
package progress
