package wal

import (
	"bytes"
	"io"
	"math"
	"path/filepath"
	"testing"

	"github.com/sluice-iot/sluice/internal/lib/vfs"
)

func filesContain(t *testing.T, fs vfs.FS, text []byte) bool {
	t.Helper()
	names, err := fs.List("wal")
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range names {
		f, err := fs.OpenRead(filepath.Join("wal", name))
		if err != nil {
			t.Fatal(err)
		}
		content, err := io.ReadAll(io.NewSectionReader(f, 0, 1<<20))
		_ = f.Close() // it was only read
		if err != nil {
			t.Fatal(err)
		}
		if bytes.Contains(content, text) {
			return true
		}
	}
	return false
}

func TestPurgeRemovesDeletedEntriesAndKeepsTheOthers(t *testing.T) {
	secret := []byte("card 04A1B2C4")
	fs := vfs.NewMem()
	l := mustOpen(t, memConfig(fs))
	g, idle := l.Group(1), l.Group(2)
	g.SetFloor(math.MaxUint64)
	mustStore(t, idle, entries(2, 1, 5, 1, 200))
	for i := uint64(1); i < 1000; i += 20 { // enough to recycle segments
		logs := entries(1, i, i+19, 1, 200)
		for _, e := range logs {
			copy(e.Data, secret)
		}
		mustStore(t, g, logs)
		if err := g.DeleteRange(1, i); err != nil {
			t.Fatal(err)
		}
	}
	mustStore(t, g, entries(1, 1001, 1010, 1, 200))
	if err := g.DeleteRange(1, 1000); err != nil {
		t.Fatal(err)
	}
	if !filesContain(t, fs.CrashClone(nil), secret) {
		t.Fatal("the deleted entries have left the files without a purge")
	}
	if err := g.Purge(t.Context()); err != nil {
		t.Fatal(err)
	}
	disk := fs.CrashClone(nil)
	if filesContain(t, disk, secret) {
		t.Error("the files still have deleted entries")
	}
	for _, log := range []*Log{l, mustOpen(t, memConfig(disk))} {
		wantEntries(t, log.Group(1), 1001, 1010, 1, 200)
		wantEntries(t, log.Group(2), 1, 5, 1, 200)
	}
}
