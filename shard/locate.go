package shard

import (
	"fmt"

	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/shard/device/session"
	"github.com/sluice-iot/sluice/shard/rpc"
)

// locate responds to rpc.Locate, in the order of shards. It contacts no other node: the caller verifies each claim of
// leadership with the terms that the other nodes report.
func (h *Host) locate(body []byte) ([]byte, error) {
	filters, err := rpc.DecodeLocate(body)
	if err != nil {
		return nil, fmt.Errorf("decode search for retained messages: %w", err)
	}
	replicas := h.all()
	out := wire.AppendUint(nil, uint64(len(replicas)))
	for _, s := range replicas {
		l := rpc.Location{Shard: s.id}
		l.Term, l.Voters = s.raft.Claim()
		if len(l.Voters) > 0 {
			s.machine.Sessions(func(st *session.State) {
				for i, keys := range filters {
					if st.MayRetain(keys) {
						l.Filters = append(l.Filters, i)
					}
				}
			})
		}
		out = l.Append(out)
	}
	return out, nil
}
