package window

import (
	"fmt"
	"slices"
	"sort"
	"sync"

	"github.com/sluice-iot/sluice/internal/lib/atrest"
	"github.com/sluice-iot/sluice/telemetry"
)

// Buffer has the runs of one shard. One goroutine calls Append and Reset; the other methods may be called from any.
type Buffer struct {
	dir  string
	file *atrest.TempFile

	mu   sync.Mutex
	size int64
	runs Runs
}

// NewBuffer returns an empty buffer, whose file will be in a directory.
func NewBuffer(dir string) *Buffer { return &Buffer{dir: dir} }

// Runs returns the present runs, which stay readable after a Reset. A nil buffer has none.
func (b *Buffer) Runs() Runs {
	if b == nil {
		return nil
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Clip(b.runs)
}

// Bytes returns the size of the file.
func (b *Buffer) Bytes() int64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.size
}

// Reset empties the buffer. Queries may still read its file, so closing that is left to the garbage collector.
func (b *Buffer) Reset() {
	b.file = nil
	b.mu.Lock()
	defer b.mu.Unlock()
	b.runs = nil
	b.size = 0
}

// Append adds the live batch that follows the last run. It keeps only the batch's sensor names.
func (b *Buffer) Append(batch *telemetry.Batch) (err error) {
	if b.file == nil {
		if b.file, err = atrest.CreateTemp(b.dir, "window-*.tmp"); err != nil {
			return fmt.Errorf("create the file for the batch window: %w", err)
		}
	}
	run := &Run{From: batch.From, To: batch.To, file: b.file, sensors: batch.Sensors, samples: samplesOf(batch)}
	run.weight = len(batch.Rows) + len(batch.Changes)
	end, err := run.write(batch, b.Bytes())
	if err != nil {
		return fmt.Errorf("write the file for the batch window: %w", err)
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.size = end
	b.runs = append(b.runs, run)
	return nil
}

// Runs cover consecutive ranges of the log.
type Runs []*Run

// After returns the runs that begin at or after an index.
func (list Runs) After(index uint64) Runs {
	return list[sort.Search(len(list), func(i int) bool { return list[i].From >= index }):]
}

// Covers reports whether the live rows of an entry are in the runs.
func (list Runs) Covers(index uint64) bool {
	return len(list) > 0 && list[0].From < index && index <= list[len(list)-1].To
}

// Size returns the number of rows and changes.
func (list Runs) Size() (n int) {
	for _, run := range list {
		n += run.weight
	}
	return n
}
