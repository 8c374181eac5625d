package state

import (
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
)

// Bounds of a Batch.
const (
	BatchRequestsMax = 128
	batchBytesMax    = 1 << 20 // of responses; beyond it the rest is left for another one
)

// Batch makes one entry of the requests of several [Take] and [Report], in their order.
func Batch(requests [][]byte) []byte {
	b := request(opBatch)
	head := len(b) - 1
	b = wire.AppendUint(b, uint64(len(requests)))
	for _, r := range requests {
		b = wire.AppendString(b, r[head:])
	}
	return b
}

// ReadBatch returns the responses to the first requests; the others have not been applied. That to one which could not be
// read is empty.
func ReadBatch(response []byte) (responses [][]byte, _ error) {
	r := wire.NewReader(response)
	for r.Len() > 0 {
		responses = append(responses, r.Blob())
	}
	return responses, r.Err()
}

func (s *State) batch(at device.At, r *wire.Reader) (out []byte, _ error) {
	requests := make([][]byte, r.Count(1))
	for i := range requests {
		requests[i] = r.Blob()
	}
	if r.Err() != nil || len(requests) > BatchRequestsMax {
		return nil, malformed("a batch")
	}
	for _, request := range requests {
		var response []byte
		switch one := wire.NewReader(request); one.Byte() {
		case opTake:
			response, _ = s.take(at, one)
		case opReport:
			response, _ = s.report(at, one)
		}
		if out = wire.AppendString(out, response); len(out) >= batchBytesMax {
			break
		}
	}
	return out, nil
}
