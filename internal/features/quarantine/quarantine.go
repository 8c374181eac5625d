package quarantine

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/httpapi"
	"github.com/sluice-iot/sluice/shard/device/quarantine"
	"github.com/sluice-iot/sluice/telemetry"
)

// Quarantined answers newest first, see QuarantineQuery.
func (b *Service) Quarantined(ctx context.Context, q QuarantineQuery) ([]v1.Quarantined, error) {
	byShard, err := b.Store.Quarantined(ctx)
	if err != nil {
		return nil, err
	}
	var out []v1.Quarantined
	for home, items := range byShard {
		for _, m := range items {
			a := DescribeQuarantined(home, &m)
			if q.Matches(&a) {
				out = append(out, a)
			}
		}
	}
	slices.SortFunc(out, func(x, y v1.Quarantined) int {
		return cmp.Or(cmp.Compare(y.Received, x.Received), strings.Compare(y.ID, x.ID))
	})
	return out[:min(q.Limit, len(out))], nil
}

// DescribeQuarantined returns the wire form of a quarantined message.
func DescribeQuarantined(home telemetry.ShardID, m *quarantine.Message) v1.Quarantined {
	return v1.Quarantined{ID: fmt.Sprintf("%d-%d", home, m.ID), Device: m.Device, Topic: m.Topic, Received: v1.Time(m.Received), Reason: m.Reason, Payload: m.Payload}
}

// quarantined finds a message by the id that lists have.
func (b *Service) quarantined(ctx context.Context, id string) (home telemetry.ShardID, m quarantine.Message, err error) {
	s, q, ok := strings.Cut(id, "-")
	shard, err1 := strconv.ParseUint(s, 10, 32)
	seq, err2 := strconv.ParseUint(q, 10, 64)
	if !ok || err1 != nil || err2 != nil || shard > math.MaxUint32 {
		return 0, m, fmt.Errorf("quarantined message %q: %w", id, v1.ErrNotFound)
	}
	home = telemetry.ShardID(shard)
	byShard, err := b.Store.Quarantined(ctx)
	if err != nil {
		return 0, m, err
	}
	i := slices.IndexFunc(byShard[home], func(m quarantine.Message) bool { return m.ID == seq })
	if i < 0 {
		return 0, m, fmt.Errorf("quarantined message %s: %w", id, v1.ErrNotFound)
	}
	return home, byShard[home][i], nil
}

// stillBad counts the messages of a payload that cannot be applied.
func stillBad(device string, payload []byte) (res telemetry.Result) {
	msgs, err := telemetry.NewScanner().Parse(device, payload, 0, nil)
	if err != nil {
		return telemetry.Result{Quarantined: 1, Reason: err.Error()}
	}
	for i := range msgs {
		if msgs[i].Reason != "" {
			res.Quarantined++
			res.Reason = msgs[i].Reason
		}
	}
	return res
}

// DropQuarantine removes a message for good; ErrNotFound as above.
func (b *Service) DropQuarantine(ctx context.Context, id string) error {
	home, m, err := b.quarantined(ctx, id)
	if err != nil {
		return err
	}
	return b.Store.RemoveQuarantined(ctx, home, m.ID)
}

// QuarantineQuery selects quarantined messages by receipt, newest first.
type QuarantineQuery struct {
	ID     string // "" is every message
	Device string // "" is every device
	From   int64  // microseconds, inclusive; math.MinInt64 is open
	To     int64  // microseconds, exclusive; math.MaxInt64 is open
	Limit  int    // > 0
	After  *httpapi.Position

	Reason  string // a part of the reason; "" is every reason
	Waiting bool   // only messages that wait for a permission, a mapping or memory
}

// Matches reports whether a quarantined message belongs to the answer.
func (q *QuarantineQuery) Matches(m *v1.Quarantined) bool {
	if !strings.Contains(m.Reason, q.Reason) || q.Waiting && !quarantine.IsWaitingOn(m.Topic, m.Reason) {
		return false
	}
	return (q.ID == "" || q.ID == m.ID) && (q.Device == "" || q.Device == m.Device) && int64(m.Received) >= q.From && int64(m.Received) < q.To &&
		(q.After == nil || q.After.Before(httpapi.Position{Time: int64(m.Received), ID: m.ID}))
}
