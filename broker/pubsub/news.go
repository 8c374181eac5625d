package pubsub

import (
	"time"

	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/internal/protocol/fence"
	"github.com/sluice-iot/sluice/telemetry"
)

// news is the answer to a pull.
type news struct {
	sources []sourceNews
	seen    []telemetry.ShardID // whose leaders the peer hears

	// The trailer.
	epoch    uint64 // of the peer's process; 0 without a trailer
	revoked  fence.Table
	holdings []telemetry.ShardID
}

type sourceNews struct {
	id string
	mark
	reset   bool
	head    uint64
	changes []change
	givenUp uint64
}

func (h *Hub) appendTrailer(dst []byte) []byte {
	dst = h.terms.revoked.Load().Append(wire.AppendUint(dst, h.cfg.Epoch))
	return appendReached(dst, h.holdings())
}

func decodeNews(body []byte) (n news, err error) {
	r := wire.NewReader(body)
	if v := r.Byte(); v != pullVersion {
		return n, errVersion(v, pullVersion)
	}
	for range r.Count(6) {
		s := sourceNews{id: r.String()}
		s.gen, s.reset = r.Uint(), r.Bool()
		s.ver, s.head = r.Uint(), r.Uint()
		for range r.Count(2) {
			s.changes = append(s.changes, change{r.String(), r.Uint()})
		}
		s.givenUp = r.Uint()
		n.sources = append(n.sources, s)
	}
	n.seen = decodeReached(r)
	if r.Len() > 0 {
		n.epoch = r.Uint()
		n.revoked = fence.DecodeTable(r)
		n.holdings = decodeReached(r)
	}
	return n, r.Err()
}

// applyNews reports whether all sources are complete. Those that are may be relied on until the lease ends.
func (r *routes) applyNews(n *news, until time.Time, relayed bool) (complete bool) {
	complete = true
	for _, s := range n.sources {
		ok := r.applyPage(s.id, s.mark, s.reset, s.changes)
		if ok && s.ver == s.head {
			r.sweep(s.id, s.gen)
			r.renew(s.id, s.gen, until, relayed)
		}
		r.giveUp(s.id, s.givenUp)
		complete = complete && s.ver == s.head
	}
	return complete
}
