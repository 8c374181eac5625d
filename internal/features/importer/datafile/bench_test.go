package datafile

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// BenchmarkRead finds out the form of a file and reads it.
func BenchmarkRead(b *testing.B) {
	var text strings.Builder
	text.WriteString("time,device,temperature,humidity,power\n")
	for i := range 100_000 {
		fmt.Fprintf(&text, "%d,dev%d,%d.%02d,%d.%d,%d\n", 1767225600+i/50, i%50, i%30, i%100, i%100, i%10, i*7%3000)
	}
	path := filepath.Join(b.TempDir(), "a.csv")
	if err := os.WriteFile(path, []byte(text.String()), 0o644); err != nil {
		b.Fatal(err)
	}
	b.SetBytes(int64(text.Len()))
	for b.Loop() {
		f, err := Open(Options{Path: path})
		if err != nil {
			b.Fatal(err)
		}
		rows, err := f.Rows()
		if err != nil {
			b.Fatal(err)
		}
		var row Row
		for err == nil {
			err = rows.Next(&row)
		}
		if !errors.Is(err, io.EOF) {
			b.Fatal(err)
		}
		rows.Close()
		f.Close()
	}
}
