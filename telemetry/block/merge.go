package block

import (
	"encoding/binary"
	"fmt"

	"github.com/sluice-iot/sluice/telemetry"
)

// VersionMerged is the format that a Merger writes. It differs from Version only in the header.
const VersionMerged = 2

// PartsMax is the maximum number of blocks in a merged block: one for each node of the largest cluster.
const PartsMax = 1024

// Part identifies the messages of a decoded block that one origin has sent.
type Part struct {
	Origin     string
	Epoch, Seq uint64
	Messages   Range // of Block.Messages
}

// IsMerged reports whether data begins like the output of a Merger.
func IsMerged(data []byte) bool {
	return len(data) >= 2 && data[0] == EntryKind && data[1] == VersionMerged
}

// Merger combines blocks of one shard into one, in which they share their columns and keep their identities.
// It reuses its memory and is not safe for concurrent use.
type Merger struct {
	builder *Builder
	block   Block
	message telemetry.Message
	parts   []byte
}

// NewMerger returns a Merger.
func NewMerger() *Merger { return &Merger{builder: NewBuilder()} }

// Merge appends the merged block to dst. The blocks must come from Builder.Append, and have the same namespace and shard.
func (m *Merger) Merge(dst []byte, blocks [][]byte) ([]byte, error) {
	if len(blocks) == 0 || len(blocks) > PartsMax {
		return dst, fmt.Errorf("merge %d blocks: want 1 to %d", len(blocks), PartsMax)
	}
	defer m.builder.Reset()
	m.parts = m.parts[:0]
	var first Header
	for i, data := range blocks {
		b := &m.block
		if err := b.Decode(data); err != nil {
			return dst, fmt.Errorf("merge block %d: %w", i, err)
		}
		if i == 0 {
			first = b.Header
		}
		if IsMerged(data) || b.Namespace != first.Namespace || b.Shard != first.Shard {
			return dst, fmt.Errorf("merge block %d: it is already merged or belongs to another shard", i)
		}
		m.parts = b.appendIdentity(m.parts)
		for k := range b.Messages {
			b.Message(k, &m.message)
			m.builder.Add(&m.message)
		}
		if err := m.builder.check(&first); err != nil {
			return dst, err
		}
	}
	from := len(dst)
	dst = binary.AppendUvarint(first.appendShard(dst, VersionMerged), uint64(len(blocks)))
	return m.builder.appendColumns(append(dst, m.parts...), from)
}

// readHeader fills Header and Parts from either version of the header.
func (b *Block) readHeader(r *reader) error {
	merged := IsMerged(r.Rest())
	h, err := r.shard()
	if err != nil {
		return err
	}
	count := 1
	if merged {
		count = r.count(PartsMax)
	}
	b.Parts = b.Parts[:0]
	for i := 0; i < count && r.Err() == nil; i++ {
		var part Header
		origin := r.identity(&part)
		b.Parts = append(b.Parts, Part{b.intern(origin), part.Epoch, part.Seq, Range{h.Messages, h.Messages + part.Messages}})
		h.Messages += part.Messages
	}
	if r.Err() != nil || count == 0 || h.Messages > MessagesMax {
		return fmt.Errorf("%w: header", ErrCorrupt)
	}
	if p := &b.Parts[0]; !merged {
		h.Origin, h.Epoch, h.Seq = p.Origin, p.Epoch, p.Seq
	}
	b.Header = h
	return nil
}

// intern returns a copy of an origin. It allocates only for one that is new.
func (b *Block) intern(origin []byte) string {
	s, ok := b.origins[string(origin)]
	if !ok {
		if b.origins == nil || len(b.origins) >= 2*PartsMax {
			b.origins = map[string]string{}
		}
		s = string(origin)
		b.origins[s] = s
	}
	return s
}
