package parquet

import (
	"cmp"
	"context"
	"fmt"
	"io"

	"github.com/zeebo/xxh3"

	"github.com/sluice-iot/sluice/internal/lib/background"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/store/alertquery"
	"github.com/sluice-iot/sluice/store/tier"
	"github.com/sluice-iot/sluice/telemetry"
)

// Describe verifies every row against its digest, and returns the catalog entry of the file. Most rows are expected on the
// given day.
func (d *Draft) Describe(ctx context.Context, day int64) (*tier.Object, error) {
	f, seg := d.file, d.Segment()
	o := &tier.Object{
		Shard: seg.Shard, From: seg.From, To: seg.To, Rows: seg.Rows, Messages: seg.Messages, MaxReceived: seg.MaxReceived,
		Digest: seg.Digest, Rolled: seg.Rolled, Bytes: seg.Bytes, Tail: tailOffset(f), Day: day,
	}
	c, err := newCursor(f, &decoder{zstd: d.store.zstd})
	if err != nil {
		return nil, err
	}
	work := background.Of(ctx)
	c.pace = func(context.Context, int64) error {
		work.Yield()
		return nil
	}
	spans := tier.NewSpanBuilder(day, min(day+tier.Day, max(day, seg.MaxReceived)))
	err = d.store.verifyRows(ctx, &seg, c, func(row *head) {
		o.FirstDevice, o.LastDevice = cmp.Or(o.FirstDevice, row.device), row.device
		if spans.Add(row.device, row.time); seg.Rolled && telemetry.IsRollup(row.sensor) {
			spans.Add(row.device, store.HourOf(row.time))
			spans.Add(row.device, store.HourOf(row.time)+store.RollupStep-1)
		}
	})
	if err != nil {
		return nil, cmp.Or(ctx.Err(), fmt.Errorf("%w: %w", ErrObjectDamaged, err))
	}
	o.Spans = spans.Spans()
	if o.Alerts, err = c.dec.alertSpan(ctx, f); err != nil {
		return nil, err
	}
	sum := xxh3.New()
	_, err = io.Copy(sum, d.Reader())
	o.Sum = sum.Sum64()
	return o, err
}

// tailOffset returns the start of the first request for an object. It includes the page index if that is near the footer.
func tailOffset(f *segmentFile) int64 {
	at, index := f.meta.Body, f.regions[len(f.groups)]
	switch {
	case at <= 2*sideBytes:
		return 0
	case at-index.to <= sideBytes:
		at = index.from
	}
	return at / blockBytes * blockBytes
}

func (d *decoder) alertSpan(ctx context.Context, f *segmentFile) (alertquery.Span, error) {
	frames, err := d.alertFrames(ctx, f)
	all := alertquery.EmptySpan()
	for _, frame := range frames {
		all.OpenedMin = min(all.OpenedMin, frame.OpenedMin)
		all.OpenedMax = max(all.OpenedMax, frame.OpenedMax)
		all.ClosedMax = max(all.ClosedMax, frame.ClosedMax)
	}
	return all, err
}
