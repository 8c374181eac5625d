package audit

import (
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"path"
	"slices"
	"sync"

	"github.com/sluice-iot/sluice/internal/features/audit/state/chain"
	"github.com/sluice-iot/sluice/internal/lib/atrest"
	"github.com/sluice-iot/sluice/internal/lib/vfs"
	"github.com/sluice-iot/sluice/internal/lib/wire"
)

const (
	// fileBytes is what each of the two files has from the start: some 2,000 records.
	fileBytes = 1 << 20
	// waitingBytesMax bounds what waits for the shard: more than 100,000 acts of people.
	waitingBytesMax = 64 << 20
	// volatileMax bounds the refusals among it.
	volatileMax = 1000
)

// spool keeps records on the local disk until the shard has them. It has two files of a fixed place, of which one is
// written: frames of length, CRC-32C and content. The first frame has all that waited when the file was begun, so that
// the other one is free then. FORMAT.md has the bytes.
type spool struct {
	disk vfs.FS
	keys *atrest.Keyring

	syncing sync.Mutex // one sync at a time: who waits for it is served by the next one
	mu      sync.Mutex // is held for a write into the page cache, and for the one sync of a new file
	files   [2]vfs.File
	active  int
	begun   uint64 // number of the active file: frames of earlier ones do not count
	at      int64  // where its next frame goes
	written uint64 // bytes since the start, and how many of them are synced
	synced  uint64
	failed  error // of a sync: nobody knows what is on the disk

	source  string   // names the spool in the shard
	next    uint64   // number of the next record
	waiting []*entry // by number
	bytes   int
	refused int // of them that are volatile
}

// entry is a record on its way.
type entry struct {
	number   uint64
	log      chain.Log
	body     []byte
	ended    bool // may be sent
	volatile bool // not in a file
}

// epochBits leave room for the numbers of one start; what was not synced before a power loss must not be used again.
const epochBits = 40

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// openSpool reads what an earlier start has left, and begins a new file.
func openSpool(disk vfs.FS, dir string, keys *atrest.Keyring) (*spool, error) {
	s := &spool{disk: disk, keys: keys, source: rand.Text(), active: 1}
	if err := disk.MkdirAll(dir); err != nil {
		return s, err
	}
	for i := range s.files {
		name := path.Join(dir, fmt.Sprintf("spool.%d", i))
		f, err := disk.Open(name)
		if errors.Is(err, fs.ErrNotExist) {
			f, err = disk.Create(name)
		}
		if err != nil {
			return s, err
		}
		s.files[i] = f
		if size, err := f.Size(); err != nil {
			return s, err
		} else if size < fileBytes {
			if _, err := f.WriteAt(make([]byte, fileBytes-size), size); err != nil {
				return s, fmt.Errorf("reserve space for %s: %w", name, err)
			}
		}
	}
	for i := range s.files {
		if err := s.load(i); err != nil {
			return s, err
		}
	}
	for _, e := range s.waiting {
		e.ended = true
	}
	s.next = (s.next>>epochBits + 1) << epochBits
	begin := s.begin
	if keys != nil {
		begin = s.rekey
	}
	if err := begin(); err != nil {
		return s, err
	}
	return s, disk.SyncDir(dir)
}

// load reads a file, and takes it if it was begun later than the one before.
func (s *spool) load(i int) error {
	size, err := s.files[i].Size()
	if err != nil {
		return err
	}
	b := make([]byte, size)
	if _, err := s.files[i].ReadAt(b, 0); err != nil {
		return fmt.Errorf("read spool: %w", err)
	}
	head, rest, ok := frame(b, 0)
	if !ok {
		return nil // it was never begun, or not to the end: the other one has everything
	}
	if head, err = s.keys.Open(head); err != nil {
		return fmt.Errorf("read spool: %w", err)
	}
	in := wire.NewReader(head)
	begun, source, next := in.Uint(), in.String(), in.Uint()
	if in.Err() != nil || begun <= s.begun {
		return nil
	}
	s.begun, s.source, s.next, s.waiting, s.bytes, s.active = begun, source, next, nil, 0, i
	s.replay(in)
	for {
		var content []byte
		if content, rest, ok = frame(rest, begun); !ok {
			return nil
		}
		if content, err = s.keys.Open(content); err != nil {
			return fmt.Errorf("read spool: %w", err)
		}
		s.replay(wire.NewReader(content))
	}
}

// replay takes records of a frame, which replace those with the same number. One without a body was sent.
func (s *spool) replay(in *wire.Reader) {
	for in.Len() > 0 {
		e := &entry{number: in.Uint(), log: chain.Log(in.Byte()), body: slices.Clone(in.Blob())}
		if in.Err() != nil {
			return
		}
		s.next = max(s.next, e.number+1)
		i, found := slices.BinarySearchFunc(s.waiting, e.number, byNumber)
		if found {
			s.bytes -= len(s.waiting[i].body)
			s.waiting = slices.Delete(s.waiting, i, i+1)
		}
		if len(e.body) > 0 {
			s.bytes += len(e.body)
			s.waiting = slices.Insert(s.waiting, i, e)
		}
	}
}

func byNumber(e *entry, n uint64) int {
	switch {
	case e.number < n:
		return -1
	case e.number > n:
		return 1
	}
	return 0
}

func (e *entry) append(b []byte) []byte {
	return wire.AppendString(append(wire.AppendUint(b, e.number), byte(e.log)), e.body)
}

// frame takes the first frame off b, if it belongs to the file with a number.
func frame(b []byte, begun uint64) (content, rest []byte, ok bool) {
	if len(b) < 8 {
		return nil, nil, false
	}
	n := int(binary.LittleEndian.Uint32(b))
	if n == 0 || n > len(b)-8 || binary.LittleEndian.Uint32(b[4:]) != sum(begun, b[8:8+n]) {
		return nil, nil, false
	}
	return b[8 : 8+n], b[8+n:], true
}

func sum(begun uint64, content []byte) uint32 {
	var b [8]byte
	binary.LittleEndian.PutUint64(b[:], begun)
	return crc32.Update(crc32.Checksum(b[:], castagnoli), castagnoli, content)
}

func framed(begun uint64, content []byte) []byte {
	b := binary.LittleEndian.AppendUint32(make([]byte, 0, len(content)+8), uint32(len(content)))
	return append(binary.LittleEndian.AppendUint32(b, sum(begun, content)), content...)
}

// begin goes on in the other file, with everything that waits. It needs mu, or nobody else who knows the spool.
func (s *spool) begin() error { return s.beginOver(0) }

// rekey overwrites both files whole, one after the other, so that no frame under an earlier key, or under none, is left.
func (s *spool) rekey() error {
	for range s.files {
		size, err := s.files[1-s.active].Size()
		if err == nil {
			err = s.beginOver(size)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// beginOver is begin, with zeros after the first frame up to a size.
func (s *spool) beginOver(size int64) error {
	b := wire.AppendUint(wire.AppendString(wire.AppendUint(nil, s.begun+1), s.source), s.next)
	for _, e := range s.waiting {
		if !e.volatile {
			b = e.append(b)
		}
	}
	b, err := s.keys.Seal(b)
	if err != nil {
		return err
	}
	b = framed(0, b)
	f := s.files[1-s.active]
	if _, err := f.WriteAt(append(b, make([]byte, max(0, size-int64(len(b))))...), 0); err != nil {
		return fmt.Errorf("write spool: %w", err)
	}
	if err := f.Fdatasync(); err != nil {
		s.failed = fmt.Errorf("sync spool: %w", err)
		return s.failed
	}
	s.active, s.begun, s.at = 1-s.active, s.begun+1, int64(len(b))
	s.synced = s.written
	return nil
}

// write appends a frame, and returns what sync wants to know. It needs mu.
func (s *spool) write(content []byte) (uint64, error) {
	if s.failed != nil {
		return 0, s.failed
	}
	content, err := s.keys.Seal(content)
	if err != nil {
		return 0, err
	}
	b := framed(s.begun, content)
	if s.at+int64(len(b)) > fileBytes && s.bytes < fileBytes/2 {
		if err := s.begin(); err != nil {
			return 0, err
		}
		b = framed(s.begun, content)
	}
	if _, err := s.files[s.active].WriteAt(b, s.at); err != nil {
		return 0, fmt.Errorf("write spool: %w", err)
	}
	s.at += int64(len(b))
	s.written += uint64(len(b))
	return s.written, nil
}

var errFull = errors.New("too many records are queued for the audit log's shard")

// add takes a record, and returns what sync wants to know.
func (s *spool) add(l chain.Log, body []byte, ended, volatile bool) (e *entry, upTo uint64, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.bytes+len(body) > waitingBytesMax || volatile && s.refused == volatileMax {
		return nil, 0, errFull
	}
	e = &entry{number: s.next, log: l, body: body, ended: ended, volatile: volatile}
	if !volatile {
		if upTo, err = s.write(e.append(nil)); err != nil {
			return nil, 0, err
		}
	}
	if volatile {
		s.refused++
	}
	s.next++
	s.waiting = append(s.waiting, e)
	s.bytes += len(body)
	return e, upTo, nil
}

// change replaces what is known of an entry, and lets it go once it has ended.
func (s *spool) change(e *entry, body []byte, ended bool) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.bytes += len(body) - len(e.body)
	e.body, e.ended = body, ended
	_, err := s.write(e.append(nil))
	return err
}

// sync returns when everything up to a point is on the disk.
func (s *spool) sync(upTo uint64) error {
	s.syncing.Lock()
	defer s.syncing.Unlock()
	s.mu.Lock()
	f, written, done, err := s.files[s.active], s.written, s.synced >= upTo, s.failed
	s.mu.Unlock()
	if done || err != nil {
		return err
	}
	err = f.Fdatasync()
	s.mu.Lock()
	defer s.mu.Unlock()
	if err != nil {
		s.failed = fmt.Errorf("sync spool: %w", err)
		return s.failed
	}
	s.synced = max(s.synced, written)
	return nil
}

// batch is what can be sent now, and a number below which nothing else will come.
func (s *spool) batch(most, bytesMax int) (floor uint64, list []chain.Record) {
	s.mu.Lock()
	defer s.mu.Unlock()
	floor = s.next
	if len(s.waiting) > 0 {
		floor = s.waiting[0].number
	}
	for _, e := range s.waiting {
		if len(list) == most || bytesMax <= 0 {
			break
		}
		if e.ended {
			list = append(list, chain.Record{Number: e.number, Log: e.log, Body: e.body})
			bytesMax -= len(e.body)
		}
	}
	return floor, list
}

// sent forgets records that the shard has.
func (s *spool) sent(list []chain.Record) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	var b []byte
	i := 0
	s.waiting = slices.DeleteFunc(s.waiting, func(e *entry) bool {
		if i == len(list) || e.number != list[i].Number {
			return false
		}
		if i++; e.volatile {
			s.refused--
		} else {
			b = (&entry{number: e.number}).append(b)
		}
		s.bytes -= len(e.body)
		return true
	})
	if len(b) == 0 {
		return nil
	}
	_, err := s.write(b)
	return err
}

// close writes what was in memory only, for the next start.
func (s *spool) close() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	var errs []error
	for _, e := range s.waiting {
		if e.volatile {
			_, err := s.write(e.append(nil))
			errs = append(errs, err)
		}
	}
	for _, f := range s.files {
		if f != nil {
			errs = append(errs, f.Close())
		}
	}
	return errors.Join(errs...)
}
