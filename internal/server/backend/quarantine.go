package backend

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/server"
	"github.com/sluice-iot/sluice/shard/device/quarantine"
	"github.com/sluice-iot/sluice/telemetry"
)

type quarantined interface {
	Quarantined(context.Context) (map[telemetry.ShardID][]quarantine.Message, error)
	RemoveQuarantined(ctx context.Context, id telemetry.ShardID, ids ...uint64) error
}

// Quarantined implements api.Quarantine.
func (b *Backend) Quarantined(ctx context.Context, q server.QuarantineQuery) ([]v1.Quarantined, error) {
	byShard, err := b.Shards.Quarantined(ctx)
	if err != nil {
		return nil, err
	}
	var out []v1.Quarantined
	for home, items := range byShard {
		for _, m := range items {
			a := describeQuarantined(home, &m)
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

func describeQuarantined(home telemetry.ShardID, m *quarantine.Message) v1.Quarantined {
	return v1.Quarantined{ID: fmt.Sprintf("%d-%d", home, m.ID), Device: m.Device, Topic: m.Topic, Received: v1.Time(m.Received), Reason: m.Reason, Payload: m.Payload}
}

// quarantined finds a message by the id that lists have.
func (b *Backend) quarantined(ctx context.Context, id string) (home telemetry.ShardID, m quarantine.Message, err error) {
	s, q, ok := strings.Cut(id, "-")
	shard, err1 := strconv.ParseUint(s, 10, 32)
	seq, err2 := strconv.ParseUint(q, 10, 64)
	if !ok || err1 != nil || err2 != nil || shard > math.MaxUint32 {
		return 0, m, fmt.Errorf("quarantined message %q: %w", id, v1.ErrNotFound)
	}
	home = telemetry.ShardID(shard)
	byShard, err := b.Shards.Quarantined(ctx)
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

// DropQuarantine implements api.Quarantine.
func (b *Backend) DropQuarantine(ctx context.Context, id string) error {
	home, m, err := b.quarantined(ctx, id)
	if err != nil {
		return err
	}
	return b.Shards.RemoveQuarantined(ctx, home, m.ID)
}
