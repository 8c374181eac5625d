package wal

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"math"
	"path/filepath"
)

// openDamaged opens all segments. A damaged header is replaced, in memory, by the
// file's name and size and the log id of the other segments.
func (p *replay) openDamaged() error {
	names, err := p.fs.List(p.dir)
	if err != nil {
		return fmt.Errorf("list log directory: %w", err)
	}
	for _, name := range names {
		seq, ok := parseSegmentName(name)
		if !ok || seq == 0 {
			continue
		}
		s := &segment{name: name}
		if s.f, err = p.fs.Open(filepath.Join(p.dir, name)); err != nil {
			return fmt.Errorf("open log segment: %w", err)
		}
		p.segs = append(p.segs, s)
		if err := p.salvageHeader(s, seq); err != nil {
			return err
		}
	}
	id, err := p.commonLogID()
	for _, s := range p.segs {
		if s.logID != id {
			p.damage(s, 0, "segment belongs to a different log")
		}
		s.logID, s.key = id, newSegmentKey(id, s.seq)
	}
	return err
}

func (p *replay) salvageHeader(s *segment, seq uint64) error {
	var damage *CorruptError
	if err := s.readHeader(); err == nil {
		return s.unlock(nil) // refuses an encrypted segment
	} else if !errors.As(err, &damage) {
		return err
	}
	p.damage(s, damage.Offset, damage.Reason)
	size, err := s.f.Size()
	if err != nil {
		return fmt.Errorf("size of log segment %s: %w", s.name, err)
	}
	s.segmentHeader = segmentHeader{seq: seq, bytes: min(size, math.MaxInt32), logID: s.logID}
	return nil
}

// commonLogID returns the most frequent log id. If all headers are lost, it derives one
// from the first good record of the oldest segment.
func (p *replay) commonLogID() (id [16]byte, err error) {
	count := map[[16]byte]int{}
	for _, s := range p.segs {
		if s.logID == [16]byte{} {
			continue
		}
		if count[s.logID]++; count[s.logID] > count[id] {
			id = s.logID
		}
	}
	if len(count) > 0 || len(p.segs) == 0 {
		return id, nil
	}
	key, err := p.log.newSalvageScanner(p.segs[0]).findKey()
	return logIDFor(key, p.segs[0].seq), err
}

// findKey returns the key of the first record that verifies with the key it begins with.
// Without such a record, any key will do.
func (c *salvageScanner) findKey() (segmentKey, error) {
	var r record
	for off := int64(headerBytes); c.s.bytes-off >= recordHeaderMin; off += recordAlign {
		head, err := c.bytes(off, recordHeaderMin)
		if err != nil {
			return 0, err
		}
		c.s.key = segmentKey(binary.LittleEndian.Uint32(head))
		if _, err := c.read(off, &r); !isBadRecord(err) {
			return c.s.key, err
		}
	}
	return 1, nil
}

// logIDFor returns a log id that gives segment seq the key, by running the CRC backwards.
// Keys depend only on the CRC of the id, so it gives all other segments their keys too.
func logIDFor(key segmentKey, seq uint64) (id [16]byte) {
	crc := uint32(key ^ newSegmentKey(id, seq))
	for range 8 * (len(id) + 8) {
		if crc>>31 == 1 {
			crc = (crc^crc32.Castagnoli)<<1 | 1
		} else {
			crc <<= 1
		}
	}
	binary.LittleEndian.PutUint32(id[:], crc)
	return id
}
