package datafile

import (
	"errors"
	"io"
	"slices"
	"strings"
	"testing"
)

// wideText is UTF-16 as Windows writes it.
func wideText(s string) string { return strings.Join(strings.Split(s, ""), "\x00") + "\x00" }

func TestCellsAreReadWhateverSeparatesThem(t *testing.T) {
	for _, text := range []string{
		"device;note\n\nlamp;\"hall, 4\"\n", "sep=;\ndevice;note\r\nlamp;hall, 4\r\n", "\ufeffdevice\tnote\nlamp\t hall, 4 ", "device,note\nlamp,\"hall, 4\"",
		"device;note\rlamp;hall, 4\r", "\xff\xfe" + wideText("device\tnote\r\nlamp\thall, 4\r\n"),
	} {
		c, err := OpenCells("-", strings.NewReader(text), "")
		if err != nil {
			t.Errorf("%q: %v", text, err)
			continue
		}
		_, cells, err := c.Next()
		if !slices.Equal(c.Names, []string{"device", "note"}) || !slices.Equal(cells, []string{"lamp", "hall, 4"}) || err != nil {
			t.Errorf("%q: %q, %q, %v", text, c.Names, cells, err)
		}
		if _, _, err := c.Next(); !errors.Is(err, io.EOF) {
			t.Errorf("%q: behind the end %v", text, err)
		}
		c.Close()
	}
	if _, err := OpenCells("-", strings.NewReader("\n"), ""); err == nil {
		t.Error("an empty file is opened")
	}
	if _, err := OpenCells("-", strings.NewReader(wideText("device\nlamp")), ""); err == nil || !strings.Contains(err.Error(), "--encoding") {
		t.Errorf("UTF-16 without a mark gives %v", err)
	}
	c, err := OpenCells("-", strings.NewReader("device,note\nlamp,K\xfcche\n"), "windows-1252")
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if _, cells, err := c.Next(); err != nil || cells[1] != "Küche" {
		t.Errorf("Windows-1252 is read as %q, %v", cells, err)
	}
}
