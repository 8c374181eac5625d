package datafile

import (
	"errors"
	"strings"
	"testing"
)

func TestUnreadableHeaderIsNotCalledEmpty(t *testing.T) {
	for text, want := range map[string]error{"": errEmpty, "\n\n": errEmpty, strings.Repeat("x", 4*lineBytesMax): errLong} {
		if _, err := OpenCells("-", strings.NewReader(text), ""); !errors.Is(err, want) {
			t.Errorf("%d bytes: got %v, want %v", len(text), err, want)
		}
	}
}
