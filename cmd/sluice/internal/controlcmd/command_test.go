package controlcmd

import (
	"os"
	"path/filepath"
	"testing"
)

func TestJSONSavedOnWindowsIsAJSONCommandAndOtherFilesKeepTheirBytes(t *testing.T) {
	for _, c := range []struct{ name, file, given, payload, contentType string }{
		{"UTF-8", "\xef\xbb\xbf{}\r\n", "", "{}\r\n", "application/json"},
		{"UTF-16", "\xff\xfe{\x00}\x00", "", "{}", "application/json"},
		{"called JSON", "\xef\xbb\xbf[1]", "application/json", "[1]", "application/json"},
		{"called otherwise", "\xef\xbb\xbf{}", "text/plain", "\xef\xbb\xbf{}", "text/plain"},
		{"binary", "\xff\xfe\x01\x02", "", "\xff\xfe\x01\x02", ""},
	} {
		file := filepath.Join(t.TempDir(), "payload")
		if err := os.WriteFile(file, []byte(c.file), 0o600); err != nil {
			t.Fatal(err)
		}
		got, err := (&commandSendCmd{File: file, ContentType: c.given}).content(nil)
		if payload := got.Text + string(got.Binary); err != nil || payload != c.payload || got.ContentType != c.contentType {
			t.Errorf("%s: %q of type %q, %v; want %q of type %q", c.name, payload, got.ContentType, err, c.payload, c.contentType)
		}
	}
}
