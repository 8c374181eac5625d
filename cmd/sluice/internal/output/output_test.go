package output

import (
	"errors"
	"io"
	"strings"
	"testing"
)

func TestTableWidensAsItGoes(t *testing.T) {
	var b strings.Builder
	w := NewTable(&b, "NAME", ">N", "NOTE")
	w.Row("ä", "1", "x")
	w.Row("long name", "1,000", "")
	if err := w.Flush(); err != nil {
		t.Fatal(err)
	}
	if want := "NAME           N  NOTE\nä              1  x\nlong name  1,000\n"; b.String() != want {
		t.Errorf("got\n%s\nwant\n%s", b.String(), want)
	}
	if err := NewTable(brokenPipe{}, "A").Flush(); !errors.Is(err, io.ErrClosedPipe) {
		t.Errorf("a reader that is gone: %v", err)
	}
}

type brokenPipe struct{}

func (brokenPipe) Write([]byte) (int, error) { return 0, io.ErrClosedPipe }

func TestSizesAndCounts(t *testing.T) {
	for n, want := range map[int64]string{0: "0 B", 999: "999 B", 1000: "0.977 KiB", 1024: "1 KiB", 64 << 20: "64 MiB", 5 << 40: "5 TiB"} {
		if got := Size(n); got != want {
			t.Errorf("size(%d) = %q, want %q", n, got, want)
		}
	}
	for n, want := range map[int64]string{0: "0", 999: "999", 1000: "1,000", -1234567: "-1,234,567", 100000: "100,000"} {
		if got := Count(n); got != want {
			t.Errorf("count(%d) = %q, want %q", n, got, want)
		}
	}
}
