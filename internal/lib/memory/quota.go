package memory

import (
	"fmt"
	"math"
	"slices"

	"github.com/sluice-iot/sluice/internal/lib/footprint"
)

// A kind with a quota may always take QuotaPercent of the limit, and more while the node uses less than QuotaFromPercent. So
// it cannot take a node to the level at which new devices are refused, unless the node was nearly there without it.
const (
	QuotaPercent     = 10
	QuotaFromPercent = 55
	// surveyFromPercent is early enough to know the holdings before a quota can close.
	surveyFromPercent = QuotaFromPercent - QuotaPercent
)

var quotaKinds = [...]struct{ kind, effect string }{
	{footprint.KindJobs, "new jobs are refused, and running ones get no further devices: remove jobs with sluice job prune"},
	{footprint.KindOfflineSessions, "their queues drop new messages, and new persistent sessions like them are refused: end them with sluice clients prune"},
	{footprint.KindRetained, "their large owners cannot retain new topics: delete them with sluice retained delete"},
}

// Quota is the room of one kind of state in each replica on a node.
type Quota struct {
	Limited bool   // false while the room is ample
	Bytes   int64  // 0 if the kind has reached its share
	Prefix  string // of the client IDs that the quota of offline sessions applies to
}

// Closed reports whether the kind has reached its share.
func (q Quota) Closed() bool { return q.Limited && q.Bytes == 0 }

// survey is the result of the last examination of the shards, for each of quotaKinds.
type survey [len(quotaKinds)]struct {
	held, others int64 // bytes of the kind, and the rest of the memory in use
	ownerType    string
	largest      footprint.Owner
}

func newSurvey(u *Usage, used int64) (s survey) {
	total := u.total()
	for i, q := range quotaKinds {
		h := u.holding(q.kind)
		s[i].others = min(used, max(used-h.Bytes, total-h.Bytes))
		s[i].held = used - s[i].others
		s[i].ownerType = h.OwnerType
		s[i].largest = h.Largest()
	}
	return s
}

// quotas returns the room of each kind, given the memory in use.
func (m *Meter) quotas(used int64, replicas int) (out [len(quotaKinds)]Quota) {
	percent := m.limit / 100
	previous := m.state.Load()
	for i, q := range quotaKinds {
		found := &m.survey[i]
		ceiling := max(QuotaFromPercent*percent, found.others+QuotaPercent*percent)
		if previous.quotas[i].Closed() {
			ceiling -= percent
		}
		if ceiling-used >= ampleBytes {
			continue
		}
		out[i].Limited = true
		if q.kind == footprint.KindOfflineSessions && found.largest.Bytes > 0 && found.held-found.largest.Bytes < QuotaPercent*percent/2 {
			out[i].Prefix = found.largest.Name // other clients do not suffer for this one
		}
		if used >= ceiling {
			continue
		}
		shares := math.Sqrt(float64(replicas)) // as for Room.Queues
		if q.kind == footprint.KindJobs {
			shares = float64(replicas)
		}
		out[i].Bytes = max(1, int64(float64(ceiling+percent-used)/2/shares))
	}
	return out
}

func (s *state) anyClosed() bool { return slices.ContainsFunc(s.quotas[:], Quota.Closed) }

// Quota returns the room of a kind.
func (m *Meter) Quota(kind string) Quota {
	for i, q := range quotaKinds {
		if q.kind == kind {
			return m.state.Load().quotas[i]
		}
	}
	return Quota{}
}

// QuotaAlarms names the kinds that have reached their share, with their largest owners.
func (m *Meter) QuotaAlarms() (out []string) {
	s := m.state.Load()
	for i, q := range quotaKinds {
		if found := &s.survey[i]; s.quotas[i].Closed() && found.largest.Bytes > 0 {
			out = append(out, fmt.Sprintf("%s hold %d of its %d MiB, most of all the %s %q (%d KiB), so %s",
				q.kind, found.held>>20, m.limit>>20, found.ownerType, found.largest.Name, found.largest.Bytes>>10, q.effect))
		}
	}
	return out
}
