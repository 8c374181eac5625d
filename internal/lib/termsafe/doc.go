// Package termsafe escapes the characters with which untrusted text could control a terminal or mislead its reader:
// control characters other than newline and tab (so every escape sequence), bidirectional overrides and other invisible
// format characters, line and paragraph separators, and invalid UTF-8.
//
// Characters are written as \uXXXX, so escaped JSON is still JSON with the same value. Invalid bytes are written as \xXX.
//
//	fmt.Fprintln(termsafe.NewWriter(os.Stdout), attribute)
package termsafe
