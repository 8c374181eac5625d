package session

import (
	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device"
)

// EndOfflineMax is the number of sessions that one request ends.
const EndOfflineMax = 256

// EndOffline is a request that ends sessions, except those whose client has connected since they were listed. ReadEnded
// reads the response.
func EndOffline(refs []Ref) []byte {
	op := wire.AppendUint([]byte{byte(opEndOffline)}, uint64(len(refs)))
	for _, ref := range refs {
		op = wire.AppendUint(wire.AppendString(op, ref.Client), ref.Epoch)
	}
	return AppendBatch(device.Request(Kind, feature.Version13), "", 0, 0, [][]byte{op})
}

// ReadEnded returns the clients whose sessions EndOffline has left.
func ReadEnded(response []byte) (left []string, err error) {
	answers, err := DecodeAnswers(response)
	if err != nil {
		return nil, err
	}
	if len(answers) != 1 {
		return nil, ErrInvalid
	}
	if err := answers[0].Status.Err(); err != nil {
		return nil, err
	}
	r := wire.NewReader(answers[0].Body)
	for r.Len() > 0 && r.Err() == nil {
		left = append(left, r.String())
	}
	return left, r.Err()
}

func (st *State) endOffline(r *wire.Reader) (Status, []byte) {
	var refs []Ref
	for range r.Count(2) {
		refs = append(refs, decodeRef(r))
	}
	if r.Err() != nil || len(refs) > EndOfflineMax || replaysWithoutOfflineEnds(st.level) {
		return StatusInvalid, nil
	}
	var left []byte
	for _, ref := range refs {
		if s := st.sessions[ref.Client]; s != nil && (s.connected || s.epoch != ref.Epoch) {
			left = wire.AppendString(left, ref.Client)
		} else {
			st.Drop(ref.Client)
		}
	}
	return StatusOK, left
}
