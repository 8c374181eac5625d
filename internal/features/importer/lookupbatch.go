package importer

import (
	"context"
	"fmt"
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
	b.removeExported(ctx, store)
	if b.open() > 1 {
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

// open counts the lookups that still lack readings.
func (b *lookupBatch) open() (n int) {
	for _, l := range b.lookups {
		n += min(len(l.wanted), 1)
	}
	return n
}

// extent returns the devices and the period of the readings that are not found yet.
func (b *lookupBatch) extent() (devices []string, from, to time.Time) {
	first, last := int64(math.MaxInt64), int64(math.MinInt64)
	for device, l := range b.lookups {
		if len(l.wanted) > 0 {
			devices = append(devices, device)
		}
		for id := range l.wanted {
			first, last = min(first, id.micros), max(last, id.micros)
		}
	}
	slices.Sort(devices)
	return devices, time.UnixMicro(first), time.UnixMicro(last + 1)
}

// exportReadingsMin make an export worth one of the few that a node runs at a time.
const exportReadingsMin = 5000

// removeExported gives up if the period has mostly other readings.
func (b *lookupBatch) removeExported(ctx context.Context, store Store) {
	if b.readings < exportReadingsMin {
		return
	}
	devices, from, to := b.extent()
	budget := 2 * lookupReadings
	_ = store.Export(ctx, devices, from, to, func(r StoredReading) bool { // the queries report a failure of the store
		if l := b.lookups[r.Device]; l != nil {
			l.remove(r)
		}
		budget--
		return budget > 0
	})
}

// readTogether gives up if the common period of the devices has mostly other readings.
func (b *lookupBatch) readTogether(ctx context.Context, store Store) (complete bool, _ error) {
	devices, from, to := b.extent()
	budget := 2 * lookupReadings
	for r, err := range store.Readings(ctx, devices, from, to) {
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
