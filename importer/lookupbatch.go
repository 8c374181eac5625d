package importer

import (
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"
)

// batchDevices share one query.
const batchDevices = 1000

// lookupBatch is lookups of different devices.
type lookupBatch struct {
	lookups  map[string]*lookup
	readings int
}

// fits reports whether a lookup can join the batch.
func (b *lookupBatch) fits(l *lookup) bool {
	return len(b.lookups) < batchDevices && b.readings+l.total <= lookupReadings && b.lookups[l.device] == nil
}

func (b *lookupBatch) add(l *lookup) {
	if b.lookups == nil {
		b.lookups = map[string]*lookup{}
	}
	b.lookups[l.device] = l
	b.readings += l.total
}

// removeStored removes the stored readings from the lookups.
func (b *lookupBatch) removeStored(ctx context.Context, store Store) error {
	if len(b.lookups) > 1 {
		if complete, err := b.readTogether(ctx, store); complete || err != nil {
			return err
		}
	}
	for _, l := range b.lookups {
		if err := l.removeStored(ctx, store); err != nil {
			return err
		}
	}
	return nil
}

// readTogether gives up if the common period of the devices has mostly other readings.
func (b *lookupBatch) readTogether(ctx context.Context, store Store) (complete bool, _ error) {
	first, last := int64(math.MaxInt64), int64(math.MinInt64)
	for _, l := range b.lookups {
		for id := range l.wanted {
			first, last = min(first, id.micros), max(last, id.micros)
		}
	}
	devices, budget := slices.Sorted(maps.Keys(b.lookups)), 2*lookupReadings
	for r, err := range store.Readings(ctx, devices, time.UnixMicro(first), time.UnixMicro(last+1)) {
		if err != nil {
			return false, fmt.Errorf("query %d devices from %s: %w", len(devices), devices[0], err)
		}
		if l := b.lookups[r.Device]; l != nil {
			l.remove(r)
		}
		if budget--; budget == 0 {
			return false, nil
		}
	}
	return true, nil
}
