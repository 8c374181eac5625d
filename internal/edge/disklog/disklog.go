package disklog

import (
	"errors"
	"fmt"
	"log/slog"
	"math"
	"slices"

	"github.com/hashicorp/raft"

	"github.com/sluice-iot/sluice/internal/lib/vfs"
	"github.com/sluice-iot/sluice/wal"
)

const (
	// Lanes is the number of lanes. Lane 0 is the journal.
	Lanes = 4
	// BytesMin is the smallest limit of the files. Lower ones are raised to it.
	BytesMin = 8 * segmentBytes
	// RecordBytesMax is a record size that Append accepts at every limit.
	RecordBytesMax = 500 << 10
	// StateBytesMax limits the state.
	StateBytesMax = 8 << 10

	segmentBytes = 1 << 20 // holds two of the largest records
	cacheBytes   = 32 << 10
	indexBytes   = 128 << 10
	stateKey     = "state"
)

var (
	// ErrFull means that the disk is full. Nothing was written, and the call can be retried.
	ErrFull = wal.ErrFull
	// ErrDamaged means that a record is lost.
	ErrDamaged = errors.New("record is damaged")
)

// Config configures a Log.
type Config struct {
	// Dir holds the files. It is created if missing.
	Dir string
	// FS is the file system; nil is the machine's.
	FS vfs.FS
	// BytesMax limits the files, as long as the caller keeps the lanes within Capacity.
	BytesMax int64
}

// Log is an open log.
type Log struct {
	wal   *wal.Log
	lanes [Lanes]*wal.Group
	ends  ends
}

// Open opens or creates a log, and salvages a damaged one.
func Open(logger *slog.Logger, cfg Config) (*Log, error) {
	w, err := wal.Open(logger, nil, wal.Config{
		Dir: cfg.Dir, FS: cfg.FS, BytesMax: max(cfg.BytesMax, BytesMin), Salvage: true, Embedded: true,
		SegmentBytes: segmentBytes, CacheBytes: cacheBytes, IndexBytes: indexBytes,
		StableBytesMax: StateBytesMax + int64(len(stateKey)), Linger: -1, ScrubBytesPerSecond: -1,
	})
	if err != nil {
		return nil, err
	}
	l := &Log{wal: w, ends: openEnds(cfg.FS, cfg.Dir)}
	for i := range l.lanes {
		l.lanes[i] = w.Group(uint32(i))
		l.lanes[i].SetFloor(math.MaxUint64)
	}
	return l, nil
}

// Append adds records to a lane and returns the index of the last one. It takes one sync
// per RecordBytesMax. A crash during the call can leave a prefix of the records.
//
// While the disk is full the journal is refused, but the other lanes can use a reserved
// segment, so that the journal can be moved into them and trimmed.
func (l *Log) Append(lane int, records ...[]byte) (last uint64, err error) {
	if lane == 0 && l.Full() {
		return 0, ErrFull
	}
	_, last = l.Bounds(lane)
	entries := make([]*raft.Log, len(records))
	for i, data := range records {
		last++
		entries[i] = &raft.Log{Index: last, Type: raft.LogNoop, Data: data} // commands may not use the reserve
	}
	if err := l.lanes[lane].StoreLogs(entries); err != nil {
		return 0, err
	}
	l.ends.set(lane, last)
	return last, nil
}

// Missing returns the number of records that are known to be lost from the ends of the lanes. Their indexes will be
// used again. The caller must store the loss, and then call Forget.
func (l *Log) Missing() (records uint64) {
	for lane := range Lanes {
		_, last := l.Bounds(lane)
		records += max(l.ends.get(lane), last) - last
	}
	return records
}

// Forget makes Missing return 0.
func (l *Log) Forget() {
	for lane := range Lanes {
		_, last := l.Bounds(lane)
		l.ends.set(lane, last)
	}
	l.ends.sync()
}

// Bounds returns the indexes of a lane, which start at 1. If it is empty, first is last+1.
func (l *Log) Bounds(lane int) (first, last uint64) { return l.lanes[lane].Bounds() }

// Read returns a record, which must not be modified. The error wraps ErrDamaged if it is lost.
func (l *Log) Read(lane int, index uint64) ([]byte, error) {
	var entry raft.Log
	err := l.lanes[lane].GetLog(index, &entry)
	if errors.As(err, new(*wal.CorruptError)) {
		err = ErrDamaged
	}
	if err != nil {
		return nil, fmt.Errorf("read record %d of lane %d: %w", index, lane, err)
	}
	return entry.Data, nil
}

// Trim deletes the records of a lane up to and including an index, also on a full disk.
func (l *Log) Trim(lane int, through uint64) error { return l.lanes[lane].DeleteRange(0, through) }

// SetState replaces the state, also on a full disk.
func (l *Log) SetState(state []byte) error { return l.lanes[0].Set([]byte(stateKey), state) }

// State returns the latest readable state, or nil.
func (l *Log) State() []byte {
	state, _ := l.lanes[0].Get([]byte(stateKey)) // Err reports a failed log
	return slices.Clone(state)
}

// Bytes returns the size of a lane's records, including their headers.
func (l *Log) Bytes(lane int) int64 { return l.lanes[lane].BytesSince(0) }

// BytesAfter is Bytes for the records after an index.
func (l *Log) BytesAfter(lane int, index uint64) int64 { return l.lanes[lane].BytesSince(index) }

// Capacity returns the sum of Bytes up to which the files stay within their limit.
func (l *Log) Capacity() int64 { return l.wal.Capacity() }

// SetBytesMax changes Config.BytesMax. The files shrink with the following appends.
func (l *Log) SetBytesMax(n int64) { l.wal.SetBytesMax(max(n, BytesMin)) }

// DiskBytes returns the size of the files.
func (l *Log) DiskBytes() int64 { return l.wal.Usage().Bytes }

// Full reports whether the disk is full.
func (l *Log) Full() bool { return l.wal.Full() }

// Salvaged describes the damage that Open found.
func (l *Log) Salvaged() []string { return l.wal.Salvaged() }

// Failed is closed after a write error. The log must then be reopened.
func (l *Log) Failed() <-chan struct{} { return l.wal.Failed() }

// Err returns the error that closed Failed, or nil.
func (l *Log) Err() error { return l.wal.Err() }

// Close releases the directory.
func (l *Log) Close() error {
	l.ends.close()
	return l.wal.Close()
}
