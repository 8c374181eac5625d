package shard

import (
	"slices"
	"sync"
	"time"

	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/readings"
	"github.com/sluice-iot/sluice/shard/machine"
	"github.com/sluice-iot/sluice/telemetry/block"
)

// A leader collects small blocks from different nodes and commits them as one entry. See DESIGN.md.
const (
	// A larger block amortizes an entry of its own.
	mergeBlockMessagesMax = 64
	mergeBlockBytesMax    = 8 << 10
	// A batch closes at the size of a full block.
	mergeMessagesMax = 512
	mergeBytesMax    = 64 << 10
)

// blockBatch holds the blocks that wait for the next entry of a shard, at most one per origin.
type blockBatch struct {
	mu              sync.Mutex // also keeps the blocks of an origin in order on their way to Shard.proposals
	blocks          []proposal
	requests        []proposal // of a common round
	origins         []string
	messages, bytes int
	scheduled       bool // the node's mergeTimer will close the batch

	lastOrigin  string
	lastArrival time.Time
}

// collect takes a proposal if it belongs to a common round, is a block that may be merged, or must stay behind such blocks.
func (s *Shard) collect(p proposal) bool {
	if s.merges == nil {
		return false
	}
	if machine.Kind(p.data) != machine.EntryBlock {
		if p.round {
			s.collectRequest(p)
		}
		return p.round
	}
	h, err := block.ParseHeader(p.data)
	if err != nil || h.Namespace != device.Namespace || h.Shard != s.id {
		return false // the state machine rejects it
	}
	b, now := &s.batch, time.Now()
	b.mu.Lock()
	defer b.mu.Unlock()
	// A block waits only if another node is likely to send one meanwhile.
	contended := len(b.blocks) > 0 || h.Origin != b.lastOrigin && now.Sub(b.lastArrival) < s.merges.delay()
	if s.merges.commonRounds() {
		contended = p.round
	}
	b.lastOrigin, b.lastArrival = h.Origin, now
	if slices.Contains(b.origins, h.Origin) {
		s.closeBatchLocked()
	}
	if !contended || h.Messages > mergeBlockMessagesMax || len(p.data) > mergeBlockBytesMax {
		s.enqueue(p)
		return true
	}
	b.blocks, b.origins = append(b.blocks, p), append(b.origins, h.Origin)
	b.messages, b.bytes = b.messages+int(h.Messages), b.bytes+len(p.data)
	if b.messages >= mergeMessagesMax || b.bytes >= mergeBytesMax {
		s.closeBatchLocked()
	} else if !b.scheduled {
		b.scheduled = true
		s.merges.schedule(s)
	}
	return true
}

// collectRequest appends a request after the delay of the node's mergeTimer.
func (s *Shard) collectRequest(p proposal) {
	b := &s.batch
	b.mu.Lock()
	defer b.mu.Unlock()
	b.requests = append(b.requests, p)
	if !b.scheduled {
		b.scheduled = true
		s.merges.schedule(s)
	}
}

// closeBatch is called by the mergeTimer.
func (s *Shard) closeBatch() {
	s.batch.mu.Lock()
	defer s.batch.mu.Unlock()
	s.batch.scheduled = false
	s.closeBatchLocked()
	for _, p := range s.batch.requests {
		s.enqueue(p)
	}
	s.batch.requests = nil
}

func (s *Shard) closeBatchLocked() {
	b := &s.batch
	blocks := b.blocks
	switch {
	case len(blocks) == 0:
		return
	case len(blocks) == 1 && !blocks[0].round: // followers recognize a round by the merged format
		s.enqueue(blocks[0])
	default:
		s.enqueue(proposal{parts: blocks, reply: func(v any, err error) {
			s.merges.respond(mergedResponse{blocks, v, err})
		}})
	}
	b.blocks, b.origins, b.messages, b.bytes = make([]proposal, 0, len(blocks)), b.origins[:0], 0, 0
}

// mergedResponse is the outcome of a merged entry.
type mergedResponse struct {
	parts []proposal
	value any
	err   error
}

func (r mergedResponse) send() {
	results, ok := r.value.([]readings.Result)
	for i, p := range r.parts {
		if ok {
			p.reply(results[i], r.err)
		} else {
			p.reply(r.value, r.err)
		}
	}
}

var mergers = sync.Pool{New: func() any { return block.NewMerger() }}

// mergeParts returns the entry for a batch.
func mergeParts(parts []proposal) ([]byte, error) {
	blocks, size := make([][]byte, len(parts)), 0
	for i := range parts {
		blocks[i], size = parts[i].data, size+len(parts[i].data)
	}
	m := mergers.Get().(*block.Merger)
	defer mergers.Put(m)
	return m.Merge(make([]byte, 0, size/2), blocks) // shared names and headers save about half
}
