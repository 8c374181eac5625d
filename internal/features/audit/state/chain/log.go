package chain

import (
	"crypto/sha256"
	"encoding/hex"
	"strconv"

	"github.com/klauspost/compress/zstd"

	"github.com/sluice-iot/sluice/internal/lib/wire"
)

// Log is one of the logs.
type Log uint8

// The logs. A number never gets another meaning.
const (
	Acts     Log = iota // of people and programs
	Devices             // credentials that devices get, renew and lose by themselves
	Refusals            // of logins and packets

	logs
)

var names = [logs]string{"acts", "devices", "refusals"}

func (l Log) String() string { return names[l] }

// LogOf finds a log by its name.
func LogOf(name string) (Log, bool) {
	for i, n := range names {
		if n == name {
			return Log(i), true
		}
	}
	return 0, false
}

// Hash is the SHA-256 of a line, without its end. That before the first one is zero.
type Hash [sha256.Size]byte

func (h Hash) String() string { return hex.EncodeToString(h[:]) }

// place is between two records: behind the one with a number.
type place struct {
	seq  uint64
	hash Hash
}

// line appends the record behind a place, which is moved over it. body is the JSON object of the node.
func (p *place) line(dst []byte, l Log, body []byte) []byte {
	from := len(dst)
	p.seq++
	dst = append(append(append(dst, `{"chain":{"log":"`...), l.String()...), `","seq":`...)
	dst = append(strconv.AppendUint(dst, p.seq, 10), `,"prev":"`...)
	dst = append(hex.AppendEncode(dst, p.hash[:]), `"},`...)
	dst = append(dst, body[1:]...)
	p.hash = sha256.Sum256(dst[from:])
	return dst
}

// headBytes is what line puts before a body, about: it counts for the budget, too.
const headBytes = 120

// blockBytes is how large a block grows before it is packed.
const blockBytes = 64 << 10

// block is a row of records.
type block struct {
	before place
	last   uint64 // number of its last record
	at     int64  // when that came, microseconds of the shard's clock
	size   int    // of the lines
	bodies []byte // each behind its length; packed once the block is full
	packed bool
}

// records is one log.
type records struct {
	blocks []*block // the last one takes more; the others do not change
	end    place
	size   int
}

// add takes a record in at a time.
func (r *records) add(l Log, now int64, body []byte) {
	var open *block
	if n := len(r.blocks); n > 0 && !r.blocks[n-1].packed {
		open = r.blocks[n-1]
	} else {
		open = &block{before: r.end}
		r.blocks = append(r.blocks, open)
	}
	r.end.line(nil, l, body)
	size := headBytes + len(body)
	open.last, open.at, open.size = r.end.seq, max(now, open.at), open.size+size
	open.bodies = wire.AppendString(open.bodies, body)
	r.size += size
	if open.size >= blockBytes {
		open.pack()
	}
}

// trim lets the oldest blocks go: what is over the budget, and what came before a time.
func (r *records) trim(bytesMax int, oldest int64) {
	for len(r.blocks) > 1 && r.size > bytesMax || len(r.blocks) > 0 && r.blocks[0].at < oldest {
		r.size -= r.blocks[0].size
		r.blocks[0] = nil
		r.blocks = r.blocks[1:]
	}
}

// begin is the place before the first record that is still there.
func (r *records) begin() place {
	if len(r.blocks) == 0 {
		return r.end
	}
	return r.blocks[0].before
}

// The packed bytes stay on this node, so another version may pack better.
var (
	packer, _   = zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1), zstd.WithLowerEncoderMem(true))
	unpacker, _ = zstd.NewReader(nil, zstd.WithDecoderConcurrency(0), zstd.WithDecoderMaxMemory(64<<20))
)

func (b *block) pack() {
	b.bodies, b.packed = packer.EncodeAll(b.bodies, nil), true
}

// unpack gives the bodies, each behind its length.
func (b *block) unpack() ([]byte, error) {
	if !b.packed {
		return b.bodies, nil
	}
	return unpacker.DecodeAll(b.bodies, nil)
}
