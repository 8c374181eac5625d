package readings

import (
	"fmt"
	"slices"

	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/telemetry"
	"github.com/sluice-iot/sluice/telemetry/block"
)

// ApplyMerged applies the parts of a merged block as ApplyBlock would apply them one by one, and returns a result for each.
// p.Block is nil if no part was new. After an error nothing has changed, so the origins can send their blocks again.
func (s *State) ApplyMerged(at device.At, data []byte) (results []Result, p Applied, err error) {
	b := &s.scratch.block
	if err := b.Decode(data); err != nil {
		return nil, p, fmt.Errorf("decode merged block: %w", err)
	}
	if b.Namespace != device.Namespace || b.Shard != s.shard {
		return nil, p, fmt.Errorf("merged block is for namespace %d, shard %d", b.Namespace, b.Shard)
	}
	s.beginBlock(b, &p)
	results = make([]Result, len(b.Parts))
	for i := range b.Parts {
		part, isNew := &b.Parts[i], false
		if results[i], isNew = s.origins.admit(part.Origin, part.Epoch, part.Seq); isNew {
			results[i] = s.applyPart(at, b, part, &p)
		} else {
			p.skip(b, part)
		}
	}
	s.endBlock(&p)
	return results, p, nil
}

// skip leaves out the messages of a part.
func (p *Applied) skip(b *block.Block, part *block.Part) {
	for i := part.Messages.From; i < part.Messages.To; i++ {
		p.setOutcome(b, i, telemetry.Unknown)
		for k := b.Messages[i].Readings.From; k < b.Messages[i].Readings.To; k++ {
			p.Marks[k] = Dropped
		}
	}
}

func (p *Applied) setOutcome(b *block.Block, message uint32, o telemetry.Outcome) {
	if p.Outcomes == nil {
		p.Outcomes = slices.Repeat([]telemetry.Outcome{telemetry.Applied}, len(b.Messages))
	}
	p.Outcomes[message] = o
}
