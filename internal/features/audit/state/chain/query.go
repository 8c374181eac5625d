package chain

import (
	"encoding/json"
	"fmt"
	"slices"
	"sync"

	"github.com/sluice-iot/sluice/api/v1/auditlog"
	"github.com/sluice-iot/sluice/internal/lib/format"
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
)

// The questions, by their first byte.
const (
	askLines  = 'l'
	askVerify = 'v'
	askLimits = 'm'
)

// AskLines asks for the lines of a log behind the record with a number. since leaves out blocks that are older as a whole
// (microseconds). The answer is for ReadLines.
func AskLines(l Log, after uint64, since int64, bytesMax int) []byte {
	return wire.AppendUint(wire.AppendInt(wire.AppendUint([]byte{askLines, byte(l)}, after), since), uint64(bytesMax))
}

// Lines are records of one log.
type Lines struct {
	First uint64   // the oldest record that there is, or will be
	Last  uint64   // the newest one
	Lines [][]byte // without their ends
}

// ReadLines reads the answer to AskLines.
func ReadLines(b []byte) (out Lines, err error) {
	in := wire.NewReader(b)
	out.First, out.Last = in.Uint(), in.Uint()
	for in.Len() > 0 {
		out.Lines = append(out.Lines, in.Blob())
	}
	return out, in.Err()
}

// AskVerify asks a replica to compute the chains again, up to the record with a number in each log; 0 is the last one. The
// answer is for ReadExtents.
func AskVerify(upTo map[string]uint64) []byte {
	b := []byte{askVerify}
	for _, name := range names {
		b = wire.AppendUint(b, upTo[name])
	}
	return b
}

// ReadExtents reads the answer to AskVerify.
func ReadExtents(b []byte) (out []auditlog.Extent, err error) { return out, json.Unmarshal(b, &out) }

// AskLimits asks for the Limits, as JSON.
func AskLimits() []byte { return []byte{askLimits} }

// Query implements device.Component.
func (s *State) Query(lock sync.Locker, request []byte) ([]byte, error) {
	in := wire.NewReader(request)
	switch in.Byte() {
	case askLines:
		l, after, since, bytesMax := Log(in.Byte()), in.Uint(), in.Int(), int(in.Uint())
		if in.Err() != nil || l >= logs {
			return nil, fmt.Errorf("audit log records query: %w", device.ErrInvalid)
		}
		lock.Lock()
		r := s.logs[l].view()
		lock.Unlock()
		return r.lines(l, after, since, bytesMax)
	case askVerify:
		var all [logs]records
		lock.Lock()
		for i := range s.logs {
			all[i] = s.logs[i].view()
		}
		lock.Unlock()
		var out []auditlog.Extent
		for i := range all {
			out = append(out, all[i].verify(Log(i), in.Uint()))
		}
		if in.Err() != nil {
			return nil, in.Err()
		}
		return json.Marshal(out)
	case askLimits:
		lock.Lock()
		defer lock.Unlock()
		return json.Marshal(s.limits)
	}
	return nil, format.Unknown("audit log query")
}

// lines answers AskLines, with one line at least if there is one.
func (r *records) lines(l Log, after uint64, since int64, bytesMax int) ([]byte, error) {
	out := wire.AppendUint(wire.AppendUint(nil, r.begin().seq+1), r.end.seq)
	for _, x := range r.blocks {
		if x.last <= after || x.at < since {
			continue
		}
		full := false
		_, err := x.each(l, func(p place, line []byte) bool {
			if p.seq > after {
				out = wire.AppendString(out, line)
				full = len(out) >= bytesMax
			}
			return !full
		})
		if err != nil || full {
			return out, err
		}
	}
	return out, nil
}

// each computes the lines of a block again, and returns the place behind them.
func (b *block) each(l Log, do func(end place, line []byte) bool) (place, error) {
	bodies, err := b.unpack()
	if err != nil {
		return b.before, fmt.Errorf("decompress records after %d: %w", b.before.seq, err)
	}
	end := b.before
	var line []byte
	for in := wire.NewReader(bodies); in.Len() > 0; {
		body := in.Blob()
		if in.Err() != nil || len(body) < 2 {
			return end, fmt.Errorf("record %d cannot be read", end.seq+1)
		}
		line = end.line(line[:0], l, body)
		if !do(end, line) {
			break
		}
	}
	return end, nil
}

// verify computes the chain again, and notes the hash of the record with a number on the way.
func (r *records) verify(l Log, upTo uint64) auditlog.Extent {
	begin := r.begin()
	out := auditlog.Extent{Log: l.String(), First: begin.seq + 1, Before: begin.hash.String(), Last: r.end.seq, Hash: r.end.hash.String()}
	at := begin
	for _, x := range r.blocks {
		if x.before != at {
			out.Wrong = fmt.Sprintf("record %d does not chain to the previous record", x.before.seq+1)
			return out
		}
		end, err := x.each(l, func(p place, _ []byte) bool {
			if p.seq == upTo {
				out.Last, out.Hash = p.seq, p.hash.String()
			}
			return true
		})
		if err != nil {
			out.Wrong = err.Error()
			return out
		}
		at = end
	}
	if at != r.end {
		out.Wrong = fmt.Sprintf("the records after %d have been altered", begin.seq)
	}
	return out
}

// Latest implements device.Clocked.
func (s *State) Latest() (at int64) {
	for i := range s.logs {
		for _, b := range s.logs[i].blocks {
			at = max(at, b.at)
		}
	}
	return at
}

// PutBack implements device.Clocked. The times in the lines are those of the nodes, and stay.
func (s *State) PutBack(_ device.At, now, latest int64) {
	for i := range s.logs {
		blocks := slices.Clone(s.logs[i].blocks) // a view may read the others
		for k, b := range blocks {
			if b.at > latest {
				c := *b
				c.at = now
				blocks[k] = &c
			}
		}
		s.logs[i].blocks = blocks
	}
}
