package sites

import (
	"context"
	"slices"

	"github.com/sluice-iot/sluice/internal/protocol/edgeproto"
)

const (
	// checkpointsMax of a site are kept, because another shard can lose more of its log than the one with the record.
	checkpointsMax = 6
	markBytesMax   = 128
)

// checkpoint says that shards which contain Positions have all batches of the agent up to Mark.
type checkpoint struct {
	Time      int64  `json:"time"`
	Mark      []byte `json:"mark"`
	Positions []byte `json:"positions"`
}

// markCheck handles the mark of one status.
type markCheck struct {
	mark        []byte // nil if the agent has no marks
	destination edgeproto.Destination
	histories   histories // nil if a shard is unavailable, which must not keep the site offline
	compared    []byte    // the positions at the connection's previous check
}

func (s *Service) newMarkCheck(ctx context.Context, c *Conn, mark []byte) markCheck {
	if len(mark) == 0 || len(mark) > markBytesMax {
		return markCheck{}
	}
	h, err := s.histories(ctx)
	if err != nil {
		s.logger.Debug("cannot check the delivered batches of an edge site", "device", c.site, "err", err)
	}
	destination := edgeproto.Destination{Cluster: s.deps.ClusterID(), Site: c.site, Created: c.created}
	return markCheck{mark: mark, destination: destination, histories: h, compared: c.compared}
}

// apply stores the mark only if the agent has already compared its queue with these histories. Otherwise it returns the
// latest checkpoint that has survived.
func (m markCheck) apply(rec *record, now int64) *edgeproto.Receipt {
	if m.mark == nil {
		return nil
	} else if m.histories == nil {
		return &edgeproto.Receipt{}
	}
	intact := slices.DeleteFunc(slices.Clone(rec.Checkpoints), func(c checkpoint) bool {
		contained, _ := m.histories.compare(c.Positions)
		return !contained
	})
	if contained, _ := m.histories.compare(m.compared); contained && m.compared != nil {
		rec.Checkpoints = thin(append(intact, checkpoint{now, m.mark, m.histories.positions()}), now)
		return &edgeproto.Receipt{Stored: true}
	}
	var latest checkpoint
	if len(intact) > 0 {
		latest = intact[len(intact)-1]
	}
	_, unchanged := m.histories.compare(latest.Positions)
	return &edgeproto.Receipt{Destination: m.destination, Mark: latest.Mark, Changed: !unchanged}
}

// thin removes the checkpoint that leaves the smallest gap for its age. The oldest and the latest two stay.
func thin(list []checkpoint, now int64) []checkpoint {
	if len(list) <= checkpointsMax {
		return list
	}
	gap := func(i int) float64 {
		return float64(list[i+1].Time-list[i-1].Time) / float64(max(now-list[i-1].Time, 1))
	}
	smallest := 1
	for i := 2; i < len(list)-2; i++ {
		if gap(i) < gap(smallest) {
			smallest = i
		}
	}
	return slices.Delete(list, smallest, smallest+1)
}
