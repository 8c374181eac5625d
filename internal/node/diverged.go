package node

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/store/parquet"
	"github.com/sluice-iot/sluice/telemetry"
)

// keepRows implements shard.Deps.KeepRows. The result is a copy of a store, as `sluice archive restore --dir` reads it.
func (n *node) keepRows(id telemetry.ShardID, dir string) error {
	if n.stores.files == nil {
		return nil
	}
	dir = filepath.Join(dir, parquet.FolderName(id))
	for _, seg := range n.stores.files.Segments(id) {
		if seg.Expired {
			continue
		}
		if err := os.MkdirAll(dir, 0o750); err != nil {
			return err
		}
		from := n.stores.files.Path(seg)
		to := filepath.Join(dir, filepath.Base(from))
		if err := os.Link(from, to); err == nil {
			continue
		}
		if err := n.copySegment(seg, to); err != nil { // the store is on another file system
			return fmt.Errorf("keep %s: %w", from, err)
		}
	}
	return nil
}

func (n *node) copySegment(seg store.Segment, path string) error {
	in, _, err := n.stores.files.Open(seg.Shard, seg.From, seg.To)
	if err != nil {
		return err
	}
	defer func() { _ = in.Close() }() // read only
	// An earlier attempt may have left a link to the original, which must not be truncated.
	if err := os.RemoveAll(path); err != nil {
		return err
	}
	out, err := os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o640)
	if err != nil {
		return err
	}
	_, err = io.Copy(out, in)
	return errors.Join(err, out.Sync(), out.Close())
}

// storedUpTo implements shard.Deps.StoredUpTo.
func (n *node) storedUpTo(id telemetry.ShardID) (index uint64) {
	if n.stores.files != nil {
		for _, seg := range n.stores.files.Segments(id) {
			index = max(index, seg.To)
		}
	}
	return index
}
