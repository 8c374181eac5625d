package disklog

import (
	"encoding/binary"
	"errors"
	"io/fs"
	"path/filepath"

	"github.com/sluice-iot/sluice/internal/lib/vfs"
)

// slotBytes hold an index and its complement.
const slotBytes = 16

// ends is a file with the last index of each lane. A log whose newest pages were erased looks as if they had never been
// written, so only another file can reveal the loss. It is written after each append and not synced, which costs a page
// for each writeback of the kernel. Its indexes are therefore lower bounds, and its errors are ignored.
type ends struct{ file vfs.File }

func openEnds(files vfs.FS, dir string) ends {
	if files == nil {
		files = vfs.OS{}
	}
	path := filepath.Join(dir, "ends")
	file, err := files.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		file, err = files.Create(path)
	}
	if err != nil {
		return ends{}
	}
	return ends{file}
}

// get returns 0 if the index is unknown.
func (e ends) get(lane int) uint64 {
	var slot [slotBytes]byte
	if e.file != nil {
		_, _ = e.file.ReadAt(slot[:], int64(lane)*slotBytes)
	}
	if index := binary.LittleEndian.Uint64(slot[:]); index == ^binary.LittleEndian.Uint64(slot[8:]) {
		return index
	}
	return 0
}

func (e ends) set(lane int, index uint64) {
	if e.file != nil {
		slot := binary.LittleEndian.AppendUint64(make([]byte, 0, slotBytes), index)
		_, _ = e.file.WriteAt(binary.LittleEndian.AppendUint64(slot, ^index), int64(lane)*slotBytes)
	}
}

func (e ends) sync() {
	if e.file != nil {
		_ = e.file.Fdatasync()
	}
}

func (e ends) close() {
	if e.file != nil {
		_ = e.file.Close()
	}
}
