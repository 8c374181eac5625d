// Package spreadsheet keeps text in CSV files text. Excel, LibreOffice and others take a field that begins with
// =, +, - or @ for a formula, quoted or not, and run it when they open the file: a sensor is named by whoever can
// publish.
//
// Protect puts an apostrophe in front of such a text, and of one that begins with apostrophes and then so, which
// makes it reversible: Unprotect(Protect(s)) == s for every s. Numbers are not text and stay as they are.
package spreadsheet

import (
	"strings"
	"unicode/utf8"
)

// Protect is a text as a CSV file for people has it.
func Protect(s string) string {
	if formula(s) {
		return "'" + s
	}
	return s
}

// Unprotect is the text that Protect was given.
func Unprotect(s string) string {
	if strings.HasPrefix(s, "'") && formula(s[1:]) {
		return s[1:]
	}
	return s
}

// formula reports whether a text, behind any apostrophes, begins as a formula does. Tabs and carriage returns are
// dropped by some programs before they look, and the wide forms are those of East Asian keyboards.
func formula(s string) bool {
	r, _ := utf8.DecodeRuneInString(strings.TrimLeft(s, "'"))
	return strings.ContainsRune("=+-@\t\r\n＝＋－＠", r) && r != utf8.RuneError
}
