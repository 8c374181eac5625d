package parquet

import (
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/wire"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/store/scan"
	"github.com/sluice-iot/sluice/telemetry"
)

// A page with long series has a summary: count, minimum, maximum, sum, first and last value of each series per hour or
// day. It refines Parquet's page statistics, and saves aggregate queries from decompressing the values. See FORMAT.md.

// summaryRowsMin is the number of rows that an entry of a summary must cover on average. An entry takes about 25 bytes.
const summaryRowsMin = 48

// summaryPlace locates the summary of a page.
type summaryPlace struct {
	period int64 // microseconds; 0 if the page has no summary
	pieceOfFile
}

// summaryWriter collects the summaries of a file.
type summaryWriter struct {
	frames []byte
	index  []byte // per page
	series []byte // scratch
}

// summarize adds the summary of the next page.
func (e *encoder) summarize(b *telemetry.Batch, rows []telemetry.Row) {
	w := &e.summaries
	dense := hasLongSeries(rows)
	for _, period := range []time.Duration{time.Hour, 24 * time.Hour} {
		if dense && e.encodeSummary(b, rows, period.Microseconds()) {
			before := len(w.frames)
			w.frames = e.fast.EncodeAll(e.plain, w.frames)
			for _, n := range []int{int(period / time.Hour), len(w.frames) - before, len(e.plain)} {
				w.index = wire.AppendUint(w.index, uint64(n))
			}
			return
		}
	}
	w.index = wire.AppendUint(w.index, 0)
}

// hasLongSeries reports whether the series have at least summaryRowsMin rows on average.
func hasLongSeries(rows []telemetry.Row) bool {
	left := len(rows) / summaryRowsMin
	for i := 1; i < len(rows) && left > 0; i++ {
		if rows[i].Device != rows[i-1].Device || rows[i].Sensor != rows[i-1].Sensor {
			left--
		}
	}
	return left > 0
}

// encodeSummary fills e.plain. It gives up if the summary would be too large, or if a series has two rows with the same
// time, which may be one reading.
func (e *encoder) encodeSummary(b *telemetry.Batch, rows []telemetry.Row, period int64) bool {
	grid, entries := store.Aggregate{StepMicros: period}, len(rows)/summaryRowsMin
	e.plain = e.plain[:0]
	for len(rows) > 0 {
		device, sensor := rows[0].Device, rows[0].Sensor
		inSeries := func() bool { return len(rows) > 0 && rows[0].Device == device && rows[0].Sensor == sensor }
		series, previous := e.summaries.series[:0], int64(0)
		for inSeries() {
			if entries--; entries < 0 {
				return false
			}
			var s store.Bucket
			s.Add(rows[0].Time, rows[0].Value)
			start := grid.BucketOf(s.FirstTime)
			for rows = rows[1:]; inSeries() && uint64(rows[0].Time-start) < uint64(period); rows = rows[1:] {
				r := &rows[0]
				if r.Time == s.LastTime {
					return false
				}
				s.Count, s.Sum, s.Min, s.Max = s.Count+1, s.Sum+r.Value, min(s.Min, r.Value), max(s.Max, r.Value)
				s.Last, s.LastTime = r.Value, r.Time
			}
			series = wire.AppendInt(wire.AppendInt(wire.AppendUint(series, s.Count), s.FirstTime-previous), s.LastTime-s.FirstTime)
			for _, v := range [...]float64{s.Min, s.Max, s.Sum, s.First, s.Last} {
				series = wire.AppendFloat(series, v)
			}
			previous = s.LastTime
		}
		e.summaries.series = series
		e.plain = wire.AppendString(wire.AppendString(e.plain, b.Devices[device]), b.Sensors[sensor])
		e.plain = append(wire.AppendUint(e.plain, uint64(len(series))), series...)
	}
	return true
}

// writeSummaries appends the summaries to the file and returns their footer entry, which is empty if there are none.
func (e *encoder) writeSummaries() string {
	w := &e.summaries
	if len(w.frames) == 0 {
		return ""
	}
	entry := append(wire.AppendUint(nil, uint64(e.at())), w.index...)
	e.out = append(e.out, w.frames...)
	return base64.StdEncoding.EncodeToString(entry)
}

// locateSummaries reads the footer entry.
func (s *segmentFile) locateSummaries() error {
	if s.meta.Summaries == "" {
		return nil
	}
	entry, err := base64.StdEncoding.DecodeString(s.meta.Summaries)
	r := wire.NewReader(entry)
	at := int64(r.Uint())
	for _, g := range s.groups {
		for i := range g.pages {
			if hours := int64(r.Uint()); hours > 0 {
				p := pieceOfFile{at: at, size: int64(r.Uint()), raw: int64(r.Uint())}
				g.pages[i].summary = summaryPlace{period: hours * time.Hour.Microseconds(), pieceOfFile: p}
				at += p.size
			}
		}
	}
	if err := errors.Join(err, r.Err()); err != nil {
		return fmt.Errorf("footer entry %s: %w", keySummaries, err)
	}
	return nil
}

// summaryEntries appends the entries of a page that lie in the range of a query, as partial buckets in order of sensor
// and time. It reports false if an entry lies only partly in the range.
func (d *decoder) summaryEntries(f *segmentFile, p pieceOfFile, q *store.Aggregate, out []store.Bucket) (_ []store.Bucket, ok bool, err error) {
	if err := d.piece(f, p); err != nil {
		return out, false, err
	}
	page := wire.NewReader(d.plain)
	for page.Len() > 0 && page.Err() == nil {
		device, name, series := page.Blob(), page.Blob(), page.Blob()
		if string(device) != q.Device || q.Sensor != "" && string(name) != q.Sensor || telemetry.IsMarked(string(name)) {
			continue
		}
		b := store.Bucket{Sensor: string(name)}
		for r := wire.NewReader(series); r.Len() > 0; {
			b.Count = r.Uint()
			b.FirstTime = b.LastTime + r.Int()
			b.LastTime = b.FirstTime + r.Int()
			b.Min, b.Max, b.Sum, b.First, b.Last = r.Float(), r.Float(), r.Float(), r.Float(), r.Float()
			switch {
			case r.Err() != nil:
				return out, false, r.Err()
			case b.LastTime < q.From || b.FirstTime >= q.To:
			case b.FirstTime < q.From || b.LastTime >= q.To:
				return out, false, nil
			default:
				b.Start = q.BucketOf(b.FirstTime)
				out = append(out, b)
			}
		}
	}
	return out, true, page.Err()
}

// misfitsMax more useless than useful summaries show that their period does not fit the buckets of a scan.
const misfitsMax = 32

// loadSummary adds the summary of a page to a scan. It reports false if the scan needs the rows instead.
func (sc *pageScanner) loadSummary(f *segmentFile, place summaryPlace, rows *scan.Rows) (ok bool, err error) {
	if !rows.Summarize || place.period == 0 || sc.misfits[place.period] > misfitsMax {
		return false, nil
	}
	if err := sc.decoder.piece(f, place.pieceOfFile); err != nil {
		return false, fmt.Errorf("summary: %w", err)
	}
	page := wire.NewReader(sc.decoder.plain)
	for page.Len() > 0 && page.Err() == nil {
		id, stored, entries := page.String(), page.String(), page.Blob()
		device, found := slices.BinarySearch(sc.request.Devices, id)
		if !found || device < rows.First || device > rows.Last || rows.Name(stored) == scan.Unselected {
			continue
		}
		if telemetry.IsMarked(stored) || sc.deleted[device] != nil {
			return false, nil
		}
		if ok, err := sc.addEntries(device, rows.Name(stored), entries, rows); !ok {
			sc.misfits[place.period]++
			return false, err
		}
	}
	sc.misfits[place.period]--
	return true, page.Err()
}

// addEntries reports false if an entry crosses the edge of a bucket or of the range.
func (sc *pageScanner) addEntries(device int, name scan.Name, entries []byte, rows *scan.Rows) (ok bool, err error) {
	var s scan.Summary
	for in, r := wire.NewReader(entries), sc.request; in.Len() > 0; {
		s.Count = in.Uint()
		s.FirstTime = s.LastTime + in.Int()
		s.LastTime = s.FirstTime + in.Int()
		s.Min, s.Max, s.Sum, s.First, s.Last = in.Float(), in.Float(), in.Float(), in.Float(), in.Float()
		if in.Err() != nil {
			return false, fmt.Errorf("summary: %w", in.Err())
		}
		if s.LastTime < r.From || s.FirstTime >= r.To {
			continue
		}
		if _, end := r.Buckets(s.FirstTime); s.FirstTime < r.From || s.LastTime >= min(end, r.To) {
			return false, nil
		}
		rows.AddSummary(device, name, &s)
	}
	return true, nil
}
