package shard

import "github.com/sluice-iot/sluice/shard/device"

// roundRequestPrefix precedes a request of a common round on its way to the leader. It never enters the log.
const roundRequestPrefix = 0x03

// RoundRequest marks a request that other nodes are sending too. The leader appends them together, so that they share a sync.
// Later proposals can overtake it.
func RoundRequest(request []byte) []byte {
	return append([]byte{roundRequestPrefix}, request...)
}

func cutRoundRequest(data []byte) (request []byte, found bool) {
	if len(data) > 0 && data[0] == roundRequestPrefix && device.IsRequest(data[1:]) {
		return data[1:], true
	}
	return data, false
}

// proposeInRound is Propose after the delay of the node's mergeTimer.
func (s *Shard) proposeInRound(data []byte, reply func(any, error)) {
	if s.merges == nil {
		s.Propose(data, reply)
		return
	}
	b := &s.batch
	b.mu.Lock()
	defer b.mu.Unlock()
	b.requests = append(b.requests, proposal{data: data, reply: reply})
	if !b.scheduled {
		b.scheduled = true
		s.merges.schedule(s)
	}
}
