package wal

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"syscall"

	"github.com/sluice-iot/sluice/internal/lib/vfs"
)

// zeroFillFile reads unreadable and missing pages as zeros.
type zeroFillFile struct {
	vfs.File
	unreadable bool // the disk returned an error
}

func (f *zeroFillFile) ReadAt(b []byte, off int64) (int, error) {
	if n, _ := f.File.ReadAt(b, off); n == len(b) {
		return n, nil
	}
	for rest := b; len(rest) > 0; {
		page := rest[:min(len(rest), int(pageBytes-off%pageBytes))]
		n, err := f.File.ReadAt(page, off)
		if errors.Is(err, syscall.EIO) {
			f.unreadable = true
		} else if err != nil && !errors.Is(err, io.EOF) {
			return 0, err
		}
		clear(page[n:])
		rest, off = rest[len(page):], off+int64(len(page))
	}
	return len(b), nil
}

// salvageScanner finds the good records of a segment, whatever lies between them.
type salvageScanner struct {
	window
	file      zeroFillFile
	recordMax int64 // a damaged length must not size a buffer
}

func (l *Log) newSalvageScanner(s *segment) *salvageScanner {
	c := &salvageScanner{file: zeroFillFile{File: s.f}, recordMax: l.halfSegment()}
	c.s = &segment{segmentHeader: s.segmentHeader, name: s.name, key: s.key, f: &c.file}
	c.ahead = int(l.cfg.bufferBytes(windowBytes))
	return c
}

// errStopScan ends salvageScanner.each without an error.
var errStopScan = errors.New("stop the scan")

// each visits the good records from off to the seal or the end of the file.
func (c *salvageScanner) each(off int64, visit visitor) error {
	var r record
	for c.s.bytes-off >= recordHeaderMin {
		raw, err := c.read(off, &r)
		if isBadRecord(err) {
			off = c.skip(off)
			continue
		}
		if err == nil {
			err = visit(off, raw, &r)
		}
		if errors.Is(err, errStopScan) {
			return nil
		}
		if err != nil || r.typ == typeSeal {
			return err
		}
		off += int64(align(len(raw)))
	}
	return nil
}

func (c *salvageScanner) read(off int64, r *record) (raw []byte, err error) {
	head, err := c.bytes(off, recordHeaderMin)
	if err != nil {
		return nil, err
	}
	if _, err := recordSize(head, c.s.key, c.recordMax); err != nil {
		return nil, err
	}
	raw, *r, _, err = c.record(off)
	return raw, err
}

// skip returns the next possible start of a record after off, which is in the buffer.
func (c *salvageScanner) skip(off int64) int64 {
	off += recordAlign
	rest := c.buf[off-c.base:]
	if i := bytes.Index(rest, binary.LittleEndian.AppendUint32(nil, uint32(c.s.key))); i >= 0 {
		return off + int64(align(i))
	}
	return off + int64(len(rest)&^(recordAlign-1))
}

// laterThan reports whether a record from off on belongs to a later commit than the
// given one. If not, end is the end of the last good record, or off.
func (c *salvageScanner) laterThan(commit uint64, off int64) (found bool, end int64, err error) {
	end = off
	err = c.each(off, func(at int64, raw []byte, r *record) error {
		if found = r.commit > commit; found {
			return errStopScan
		}
		end = at + int64(align(len(raw)))
		return nil
	})
	return found, end, err
}
