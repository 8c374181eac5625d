//go:build !linux

package tick

// Slacken does nothing: only Linux has timer slack.
func Slacken() {}
