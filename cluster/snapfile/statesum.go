package snapfile

import (
	"encoding/json"
	"errors"
	"hash/crc32"
	"io"
	"os"
	"path/filepath"

	"github.com/hashicorp/raft"
)

// stateSumFile has the CRC-32C of a large stateFile. CPUs compute it about ten times as fast as raft's CRC-64, and a start
// verifies each snapshot twice. It is only a shortcut: if it is absent or differs, raft's checksum decides.
const stateSumFile = "state.sum"

// stateSumBytesMin is the size from which the shortcut saves more than another sync costs.
const stateSumBytesMin = 4 << 20

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// checksum is the CRC-32C and the length of the bytes written to it.
type checksum struct {
	crc   uint32
	bytes int64
}

func (c *checksum) Write(b []byte) (int, error) {
	c.crc = crc32.Update(c.crc, castagnoli, b)
	c.bytes += int64(len(b))
	return len(b), nil
}

// openState verifies and opens the state of a snapshot, given the verified content of its metaFile.
func (s *Store) openState(id string, meta []byte) (*raft.SnapshotMeta, io.ReadCloser, error) {
	var m raft.SnapshotMeta
	want, err := os.ReadFile(filepath.Join(s.dir, id, stateSumFile))
	if err != nil || json.Unmarshal(meta, &m) != nil {
		return s.FileSnapshotStore.Open(id)
	}
	file, err := os.Open(filepath.Join(s.dir, id, stateFile))
	if err != nil {
		return nil, nil, err
	}
	var got checksum
	_, readErr := io.Copy(&got, file)
	_, seekErr := file.Seek(0, io.SeekStart)
	if errors.Join(readErr, seekErr) != nil || got.bytes != m.Size || sumLine(got.crc) != string(want) {
		_ = file.Close() // read only
		return s.FileSnapshotStore.Open(id)
	}
	return &m, file, nil
}
