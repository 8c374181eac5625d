package writes

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"slices"
	"sync"

	"github.com/sluice-iot/sluice/internal/lib/vfs"
)

// recordsMax bounds the reported records, since each command rewrites the file.
const recordsMax = 256

type record struct {
	Execution string `json:"execution"` // the common prefix of the command's topics
	Expires   int64  `json:"expires"`   // microseconds; the ID may be reused afterwards
	Report    report `json:"report"`
	Reported  bool   `json:"reported,omitempty"` // the report is in the agent's queue
}

type journal struct {
	path    string
	mu      sync.Mutex
	records []record // oldest first
}

func (j *journal) load() error {
	content, err := os.ReadFile(j.path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	return json.Unmarshal(content, &j.records)
}

func (j *journal) find(match func(record) bool) (record, bool) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if i := slices.IndexFunc(j.records, match); i >= 0 {
		return j.records[i], true
	}
	return record{}, false
}

// put returns when the record is on disk.
func (j *journal) put(r record, now int64) error {
	j.mu.Lock()
	defer j.mu.Unlock()
	excess := len(j.records) - recordsMax
	j.records = append(slices.DeleteFunc(j.records, func(old record) bool {
		excess--
		return old.Execution == r.Execution || old.Reported && (old.Expires < now || excess >= 0)
	}), r)
	content, err := json.Marshal(j.records)
	if err != nil {
		return err
	}
	return vfs.ReplaceFile(j.path, content, 0o600)
}
