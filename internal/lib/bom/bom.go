// Package bom reads text that begins with a byte order mark, as Notepad and PowerShell save it.
package bom

import (
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// UTF8 is a file in UTF-8 without its mark. One that has none is returned as it is.
func UTF8(file []byte) []byte {
	if text, _, err := transform.Bytes(unicode.BOMOverride(transform.Nop), file); err == nil {
		return text
	}
	return file
}
