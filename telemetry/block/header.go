package block

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"

	"github.com/sluice-iot/sluice/internal/lib/format"
	"github.com/sluice-iot/sluice/telemetry"
)

// EntryKind is the first byte of every block, so that a log that holds entries
// of several kinds can tell which are blocks.
const EntryKind = 0x01

// Version is the format that Append writes, the second byte.
const Version = 1

// Limits of a block; Append refuses what is over them and Decode what claims to
// be. They bound what a hostile block of a few bytes can make Decode allocate.
const (
	MessagesMax    = 1 << 16
	ReadingsMax    = 1 << 20  // 512 messages of 1,024 sensors, twice
	AttributesMax  = 1 << 20  // as for readings
	TextBytesMax   = 32 << 20 // names, texts and quarantined payloads, uncompressed
	OriginBytesMax = 255      // of a peer id
)

// Errors of this package.
var (
	ErrCorrupt  = errors.New("block is corrupt")
	ErrVersion  = errors.New("unsupported block format version")
	ErrTooLarge = errors.New("block exceeds a limit")
)

// Header is the uncompressed beginning of a block: who sent it and as which.
type Header struct {
	Namespace uint32
	Origin    string // peer id of the node that built it
	Epoch     uint64 // the origin's durable counter of starts
	Seq       uint64 // per (origin, epoch, shard), from 1 without gaps
	Shard     telemetry.ShardID
	Messages  uint32 // set by Append
}

func (h *Header) append(dst []byte) []byte { return h.appendIdentity(h.appendShard(dst, Version)) }

func (h *Header) appendShard(dst []byte, version byte) []byte {
	dst = append(dst, EntryKind, version)
	dst = binary.AppendUvarint(dst, uint64(h.Namespace))
	return binary.AppendUvarint(dst, uint64(h.Shard))
}

func (h *Header) appendIdentity(dst []byte) []byte {
	dst = binary.AppendUvarint(dst, h.Epoch)
	dst = binary.AppendUvarint(dst, h.Seq)
	dst = binary.AppendUvarint(dst, uint64(h.Messages))
	dst = append(dst, byte(len(h.Origin)))
	return append(dst, h.Origin...)
}

// ParseHeader reads the header alone; the rest of data is not looked at and not
// verified. Origin is the only allocation. A merged block has no single header: the error is ErrVersion.
func ParseHeader(data []byte) (Header, error) {
	r := newReader(data)
	h, origin, err := r.header()
	if err != nil {
		return Header{}, err
	}
	h.Origin = string(origin)
	return h, nil
}

// header reads all but Origin, which it returns as part of the input.
func (r *reader) header() (Header, []byte, error) {
	if IsMerged(r.Rest()) {
		return Header{}, nil, fmt.Errorf("%w: the block is merged", ErrVersion)
	}
	h, err := r.shard()
	if err != nil {
		return Header{}, nil, err
	}
	origin := r.identity(&h)
	if r.Err() != nil {
		return Header{}, nil, fmt.Errorf("%w: header", ErrCorrupt)
	}
	return h, origin, nil
}

// shard reads the output of appendShard.
func (r *reader) shard() (Header, error) {
	if r.Len() < 2 || r.Byte() != EntryKind {
		return Header{}, fmt.Errorf("%w: wrong magic bytes", ErrCorrupt)
	}
	if v := r.Byte(); v != Version && v != VersionMerged {
		return Header{}, fmt.Errorf("%w: %w", ErrVersion, format.Check("it", v, Version, VersionMerged))
	}
	return Header{Namespace: uint32(r.uvarint(1<<32 - 1)), Shard: telemetry.ShardID(r.uvarint(1<<32 - 1))}, nil
}

// identity reads the output of appendIdentity. The origin is part of the input.
func (r *reader) identity(h *Header) (origin []byte) {
	h.Epoch, h.Seq, h.Messages = r.uvarint(1<<64-1), r.uvarint(1<<64-1), uint32(r.uvarint(MessagesMax))
	return r.Bytes(int(r.Byte()))
}

// Renumber returns a copy of a block with another Seq. data must come from Append.
func Renumber(data []byte, seq uint64) []byte {
	r := newReader(data[:len(data)-4])
	h, origin, _ := r.header() // what Append has written can be read
	h.Origin, h.Seq = string(origin), seq
	out := append(h.append(make([]byte, 0, len(data)+binary.MaxVarintLen64)), r.Rest()...)
	return binary.LittleEndian.AppendUint32(out, crc32.Checksum(out, castagnoli))
}
