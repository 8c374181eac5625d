package rangecache

import (
	"context"
	"log/slog"
	"path/filepath"
	"testing"
)

func TestDirectoryKeepsTheRecentlyUsedExtentsWithinItsLimit(t *testing.T) {
	const size = 100 << 10
	cfg := Config{Dir: t.TempDir(), Bytes: 3 * (size + fileOverhead)}
	New(slog.New(slog.DiscardHandler), nil, cfg, nil).Put(Extent{}, []byte("of an earlier process"))
	c := New(slog.New(slog.DiscardHandler), nil, cfg, nil)
	for i := range int64(10) {
		c.Put(Extent{From: i}, make([]byte, size))
		c.Put(Extent{From: i}, make([]byte, size))
		if !c.Has(Extent{}) {
			t.Fatalf("extent %d evicted one that is in use", i)
		}
	}
	c.Put(Extent{From: -1}, make([]byte, 4*size))
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	c.Run(ctx)
	if files, _ := filepath.Glob(cfg.Dir + "/*/*"); len(files) != 3 || !c.Has(Extent{From: 8}) || c.Has(Extent{From: 7}) {
		t.Errorf("got files %v", files)
	}
}
