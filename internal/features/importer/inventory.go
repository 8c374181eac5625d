package importer

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/zeebo/xxh3"
	"golang.org/x/sync/errgroup"

	"github.com/sluice-iot/sluice/internal/lib/extsort"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	// lookupsMax concurrent lookups of lookupReadings each hold about 15 MB, and leave a node room for another export.
	lookupsMax     = 3
	lookupReadings = 50_000
	// seekAfter unrelated readings, about one page, a lookup starts a new query at the next time that it needs.
	seekAfter = 10_000
	// secondBits of a sort key hold the seconds up to the year 2262, and the others the number of the device.
	secondBits = 34
)

// identity identifies a reading within its device, as deduplication does.
type identity struct {
	micros        int64
	sensor, value uint64
}

func identify(r StoredReading) identity {
	id := identity{micros: r.Micros, sensor: xxh3.HashStringSeed(r.Key.Sensor, xxh3.HashString(string(r.Key.Status)))}
	if r.Key.IsText {
		id.value = xxh3.HashString(r.Key.Text)
	} else if r.Value != 0 && !math.IsNaN(r.Value) {
		id.value = math.Float64bits(r.Value)
	}
	return id
}

// inventory lists the readings of an input by device and time, in temporary files if there are many.
type inventory struct {
	store   Store
	sorter  *extsort.Sorter
	scanner *telemetry.Scanner
	scratch []telemetry.Message
	numbers map[string]int64
	devices []string
	limit   int64 // remaining readings
	skipped int64
	err     error // of add, returned by lookUp
	gaps    []Gap // of the last lookUp
	record  [33]byte
}

func newInventory(store Store) *inventory {
	return &inventory{store: store, sorter: extsort.New(), scanner: telemetry.NewScanner(), numbers: map[string]int64{}, limit: math.MaxInt64}
}

// add lists the readings of an item as a node will parse them.
func (in *inventory) add(it *item) {
	if it.messages == 0 || in.err != nil {
		return
	}
	var err error
	if in.scratch, err = in.scanner.Parse(it.device, it.body, time.Now().UnixMicro(), in.scratch[:0]); err != nil {
		return // the node refuses the message too, which is reported
	}
	device, known := in.numbers[it.device]
	if !known {
		device = int64(len(in.devices))
		in.numbers[it.device] = device
		in.devices = append(in.devices, it.device)
	}
	for i := range in.scratch {
		m := &in.scratch[i]
		if m.NoTime || m.Time < telemetry.UptimeMax || in.limit <= 0 {
			in.skipped += int64(len(m.Readings) + len(m.Marked))
			continue
		}
		for _, readings := range [...][]telemetry.Reading{m.Readings, m.Marked} {
			for _, r := range readings {
				in.addReading(device, StoredReading{Micros: m.Time, Key: telemetry.ParseKey(r.Sensor), Value: r.Value.Float64()})
			}
		}
	}
}

func (in *inventory) addReading(device int64, r StoredReading) {
	id, key := identify(r), device<<secondBits|r.Micros/1e6
	record := &in.record
	record[32] = 0
	for i, word := range [...]uint64{uint64(key), uint64(id.micros), id.sensor, id.value} {
		binary.LittleEndian.PutUint64(record[8*i:], word)
	}
	if in.store.MayExpire(r.Key.Sensor, time.UnixMicro(r.Micros)) {
		record[32] = 1
	}
	in.limit--
	if err := in.sorter.Add(key, record[:]); err != nil {
		in.err = err
	}
}

// lookup is a part of one device's readings.
type lookup struct {
	device string
	wanted map[identity]bool // not found yet; true if the reading may have expired
	total  int
	// overflowed has the times and sensors of telemetry.OtherState, which stands for any text.
	overflowed map[identity]bool
}

// split divides the inventory into batches. Equal readings fall into the same lookup.
func (in *inventory) split(ctx context.Context, start func(lookupBatch)) error {
	var pending lookupBatch
	var previous uint64
	current := &lookup{}
	endLookup := func() {
		if current.total = len(current.wanted); current.total == 0 {
			return
		}
		if !pending.fits(current) {
			start(pending)
			pending = lookupBatch{}
		}
		pending.add(current)
	}
	err := in.sorter.Each(func(record []byte) error {
		word := func(i int) uint64 { return binary.LittleEndian.Uint64(record[8*i:]) }
		device := in.devices[word(0)>>secondBits]
		if device != current.device || len(current.wanted) >= lookupReadings && word(0) != previous {
			endLookup()
			current = &lookup{device: device, wanted: map[identity]bool{}, overflowed: map[identity]bool{}}
		}
		previous = word(0)
		current.wanted[identity{int64(word(1)), word(2), word(3)}] = record[32] == 1
		return ctx.Err()
	})
	if err == nil {
		endLookup()
		start(pending)
	}
	return err
}

// lookUp counts the readings as Found, Expired, Missing or Skipped.
func (in *inventory) lookUp(ctx context.Context) (Verification, error) {
	sum := Verification{Skipped: in.skipped}
	in.gaps = nil
	var mu sync.Mutex
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(lookupsMax)
	splitErr := in.split(ctx, func(b lookupBatch) {
		group.Go(func() error {
			err := b.removeStored(ctx, in.store)
			mu.Lock()
			defer mu.Unlock()
			for _, device := range slices.Sorted(maps.Keys(b.lookups)) {
				v, gap := b.lookups[device].result()
				sum.Add(v)
				if v.Missing > 0 && len(in.gaps) < gapsMax {
					in.gaps = append(in.gaps, gap)
				}
			}
			return err
		})
	})
	if err := group.Wait(); err != nil {
		return Verification{}, err
	}
	return sum, errors.Join(in.err, splitErr)
}

func (l *lookup) result() (Verification, Gap) {
	var span Contents
	v := Verification{Found: int64(l.total)}
	for id, mayExpire := range l.wanted {
		switch {
		case l.overflowed[identity{micros: id.micros, sensor: id.sensor}]:
		case mayExpire:
			v.Expired++
		default:
			v.Missing++
			span.addTime(id.micros)
		}
	}
	v.Found -= v.Expired + v.Missing
	return v, Gap{Device: l.device, Readings: v.Missing, Earliest: span.Earliest, Latest: span.Latest}
}

func (l *lookup) remove(r StoredReading) {
	id := identify(r)
	delete(l.wanted, id)
	if r.Key.Text == telemetry.OtherState {
		l.overflowed[identity{micros: id.micros, sensor: id.sensor}] = true
	}
}

// removeStored removes the stored readings from l.wanted.
func (l *lookup) removeStored(ctx context.Context, store Store) error {
	times := make([]int64, 0, len(l.wanted))
	for id := range l.wanted {
		times = append(times, id.micros)
	}
	slices.Sort(times)
	for seek := len(times) > 0; seek; {
		seek = false
		unrelated := 0
		for r, err := range store.Readings(ctx, []string{l.device}, time.UnixMicro(times[0]), time.UnixMicro(times[len(times)-1]+1)) {
			if err != nil {
				return fmt.Errorf("query device %s: %w", l.device, err)
			}
			for len(times) > 1 && times[0] < r.Micros {
				times = times[1:]
			}
			if r.Micros < times[0] {
				unrelated++
				if seek = unrelated >= seekAfter; seek {
					break
				}
				continue
			}
			unrelated = 0
			l.remove(r)
		}
	}
	return nil
}
