package modbus

import (
	"bytes"
	"testing"

	"golang.org/x/text/encoding/charmap"
)

func TestWindows1252AgreesWithTheLibrary(t *testing.T) {
	for b := range 256 {
		want, err := charmap.Windows1252.NewDecoder().Bytes([]byte{byte(b)})
		if got := fromWindows1252([]byte{byte(b)}); err != nil || !bytes.Equal(got, want) {
			t.Errorf("0x%02X: got %q, want %q, %v", b, got, want, err)
		}
	}
}
