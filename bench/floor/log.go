package floor

import (
	"encoding/binary"
	"errors"
	"os"
	"path/filepath"

	"github.com/sluice-iot/sluice/internal/lib/vfs"
)

const (
	logBytes = 64 << 20
	// A batch begins with its length and the number of publishes in it and in all before.
	headBytes = 4 + 8

	ownLog, copiedLog = "own.log", "copied.log"
)

// log is a file of zeros that is written over, as a segment of Sluice is: a sync then has no metadata to write.
type log struct {
	file vfs.File
	end  int64
}

func newLog(dir, name string) (*log, error) {
	f, err := vfs.OS{}.Create(filepath.Join(dir, name))
	if err != nil {
		return nil, err
	}
	zeros := make([]byte, 1<<20)
	for at := int64(0); at < logBytes && err == nil; at += int64(len(zeros)) {
		_, err = f.WriteAt(zeros, at)
	}
	return &log{file: f}, errors.Join(err, f.Fdatasync())
}

func (l *log) store(batch []byte) error {
	if l.end+int64(len(batch)) > logBytes {
		l.end = 0
	}
	if _, err := l.file.WriteAt(batch, l.end); err != nil {
		return err
	}
	l.end += int64(len(batch))
	return l.file.Fdatasync()
}

// Count is how many publishes a node has stored of its own clients, and for the node before it.
func Count(dir string) (own, copied uint64, err error) {
	if own, err = count(filepath.Join(dir, ownLog)); err == nil {
		copied, err = count(filepath.Join(dir, copiedLog))
	}
	return own, copied, err
}

// count follows the batches up to the zeros, or to what is left of an earlier turn.
func count(path string) (total uint64, err error) {
	const publishMin = 5
	b, err := os.ReadFile(path)
	for first := true; len(b) >= headBytes; first = false {
		length, upTo := uint64(binary.LittleEndian.Uint32(b)), binary.LittleEndian.Uint64(b[4:])
		if length > uint64(len(b)) || upTo <= total || !first && upTo-total > length/publishMin {
			break
		}
		b, total = b[length:], upTo
	}
	return total, err
}
