package machine

import (
	"slices"
	"sync"

	"github.com/sluice-iot/sluice/telemetry"
	"github.com/sluice-iot/sluice/telemetry/block"
)

// screener is the scratch memory of Screen.
type screener struct {
	block   block.Block
	builder *block.Builder
}

var screeners = sync.Pool{New: func() any { return &screener{builder: block.NewBuilder()} }}

// Screen keeps the messages that the budget refuses out of the log. It returns the entry with a placeholder for each, so
// that the origin's sequence and the positions of outcomes are preserved. Entries other than valid blocks are unchanged.
func (m *Machine) Screen(data []byte) []byte {
	if Kind(data) != EntryBlock || block.IsMerged(data) {
		return data
	}
	s := screeners.Get().(*screener)
	defer screeners.Put(s)
	if s.block.Decode(data) != nil {
		return data
	}
	refused := m.refusals(&s.block)
	if !slices.Contains(refused, true) {
		return data
	}
	defer s.builder.Reset()
	var message telemetry.Message
	for i := range refused {
		s.block.Message(i, &message)
		if refused[i] {
			s.builder.Add(&telemetry.Message{Time: message.Received, Received: message.Received, NoTime: true})
		} else {
			s.builder.Add(&message)
		}
	}
	screened, err := s.builder.Append(nil, s.block.Header)
	if err != nil {
		return data // the replicas refuse the same messages
	}
	return screened
}

func (m *Machine) refusals(b *block.Block) []bool {
	refused := make([]bool, len(b.Messages))
	m.mu.Lock()
	defer m.mu.Unlock()
	for i := range refused {
		refused[i] = m.readings.Refuses(b, &b.Messages[i])
	}
	return refused
}
