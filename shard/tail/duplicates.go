package tail

import (
	"context"
	"slices"

	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

// A flush decides whether a reading duplicates an old one, so a reader usually asks for one. With a batch window, a single
// device that keeps resending would then prevent the batches of its shard. The reader looks such readings up instead.
const (
	// lookupDevicesMax is the number of devices in an entry from which a flush is cheaper.
	lookupDevicesMax = 32
	// lookupsPerChunk bounds the time of a read.
	lookupsPerChunk = 4
	// lookupPointsMax bounds the readings in the period of one lookup.
	lookupPointsMax = 20_000
)

// duplicateFinder serves one chunk.
type duplicateFinder struct {
	replica Replica // nil if flushes decide
	durable uint64  // the store has decided up to this entry
	lookups int
}

func (r *Reader) newDuplicateFinder(durable uint64) duplicateFinder {
	if r.replica.HoldsRows() {
		return duplicateFinder{replica: r.replica, durable: durable}
	}
	return duplicateFinder{}
}

func (d *duplicateFinder) takes(entry uint64) bool {
	return d.replica != nil && entry > d.durable && d.lookups < lookupsPerChunk
}

// originals returns the rows that duplicate no earlier reading, or false if only a flush can tell.
func (d *duplicateFinder) originals(ctx context.Context, doubtful []row) (out []row, ok bool) {
	byDevice := map[string][]row{}
	for _, x := range doubtful {
		byDevice[x.Device] = append(byDevice[x.Device], x)
	}
	if len(byDevice) > lookupDevicesMax {
		return nil, false
	}
	for id, rows := range byDevice {
		d.lookups++
		slices.SortFunc(rows, func(a, b row) int { return a.Compare(&b.Point) })
		q := store.Query{Device: id, From: rows[0].Time, To: rows[len(rows)-1].Time + 1, Limit: lookupPointsMax, Include: telemetry.QualityMarked}
		first, err := d.replica.Readings(ctx, q)
		if err != nil || len(first) == q.Limit {
			return nil, false
		}
		for _, x := range rows {
			i, found := slices.BinarySearchFunc(first, x.Point, func(a, b store.Point) int { return a.Compare(&b) })
			if !found || first[i].Received == x.Received {
				out = append(out, x)
			}
		}
	}
	return out, true
}
