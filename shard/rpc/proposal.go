package rpc

import (
	"errors"
	"fmt"
	"strings"

	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/readings"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
	"github.com/sluice-iot/sluice/telemetry/block"
)

// Proposal is a request to a component, or a block of telemetry, on its way to the log of a shard.
type Proposal struct {
	Data []byte
	// InRound is set if other nodes are sending at the same time. The leader appends such proposals together, so that they share
	// a sync. Later proposals can overtake a request in a round.
	InRound bool
}

// roundRequestPrefix precedes a request of a common round between nodes. It never enters the log.
const roundRequestPrefix = 0x03

// Encode returns the proposal as it travels to another node.
func (p Proposal) Encode() []byte {
	switch {
	case !p.InRound:
		return p.Data
	case device.IsRequest(p.Data):
		return append([]byte{roundRequestPrefix}, p.Data...)
	}
	return block.AppendRound(make([]byte, 0, 1+len(p.Data)), p.Data)
}

// DecodeProposal is the inverse of Encode. The result refers to the argument.
func DecodeProposal(encoded []byte) Proposal {
	if len(encoded) > 0 && encoded[0] == roundRequestPrefix && device.IsRequest(encoded[1:]) {
		return Proposal{Data: encoded[1:], InRound: true}
	}
	data, inRound := block.CutRound(encoded)
	return Proposal{Data: data, InRound: inRound}
}

// Answer is the response to a proposal. That of a block from the same node is never encoded.
type Answer struct {
	body    []byte
	result  readings.Result
	decoded bool
}

// EncodedAnswer returns the answer with the response of a component, or one that has come from another node.
func EncodedAnswer(body []byte) Answer { return Answer{body: body} }

// BlockAnswer returns the answer to a block.
func BlockAnswer(result readings.Result) Answer { return Answer{result: result, decoded: true} }

// Bytes returns the encoded response.
func (a Answer) Bytes() []byte {
	if a.decoded {
		return a.result.Response()
	}
	return a.body
}

// Result returns the outcome of a block. The caller must not change its slices.
func (a Answer) Result() (readings.Result, error) {
	if a.decoded {
		return a.result, nil
	}
	return readings.DecodeResponse(a.body)
}

// Classify gives an error of a replica on this node the class that it would have from another node. See ReadResponse.
func Classify(shard telemetry.ShardID, err error) error {
	if err == nil || errors.As(err, new(*NotLeaderError)) {
		return err
	}
	for _, n := range named {
		if errors.Is(err, n.err) {
			return err
		}
	}
	return fmt.Errorf("shard %d: %s: %w", shard, strings.TrimSuffix(err.Error(), ": "+store.ErrUnavailable.Error()), store.ErrUnavailable)
}
