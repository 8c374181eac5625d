package parquet

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/store/scan"
	"github.com/sluice-iot/sluice/telemetry"
)

// scannedGroup holds the dictionaries of a row group, translated for one request.
type scannedGroup struct {
	devices []int32 // positions in the request, or -1
	sensors []scannedSensor
	numbers *numberDicts // nil until a row is wanted
	bytes   int
}

type scannedSensor struct {
	stored string
	name   scan.Name
	rollup bool
}

// seriesRun is the rows of one series in a page.
type seriesRun struct {
	device, sensor int32 // a position in the request; a number of the dictionary
	lo, hi         int32
}

func (sc *pageScanner) group(f *segmentFile, key groupKey, rows *scan.Rows) (*scannedGroup, error) {
	if t := sc.groups[key]; t != nil {
		delete(sc.groups, key)
		sc.groupBytes -= t.bytes
		return t, nil
	}
	g := &f.groups[key.group]
	devices, err := sc.decoder.positions(f, g, sc.request.Devices)
	if err != nil {
		return nil, fmt.Errorf("devices: %w", err)
	}
	names, err := sc.decoder.strings(f, g, colSensor)
	if err != nil {
		return nil, fmt.Errorf("sensors: %w", err)
	}
	t := &scannedGroup{devices: devices, sensors: make([]scannedSensor, len(names)), bytes: 4 * len(devices)}
	for i, name := range names {
		s := scannedSensor{stored: name, name: rows.Name(name), rollup: telemetry.IsRollup(name)}
		if s.rollup && s.name != scan.Unselected {
			s.name = rows.Name(telemetry.RolledKey(name))
		}
		t.sensors[i] = s
		t.bytes += 24 + len(name)
	}
	return t, nil
}

// keep caches dictionaries for the next page of their group, in a third of the scan's memory.
func (sc *pageScanner) keep(key groupKey, t *scannedGroup) {
	for other, old := range sc.groups { // in random order, because the files take turns
		if sc.groupBytes+t.bytes <= cmp.Or(sc.request.Memory, scan.DefaultMemory)/3 {
			break
		}
		sc.groupBytes -= old.bytes
		delete(sc.groups, other)
	}
	sc.groups[key] = t
	sc.groupBytes += t.bytes
}

// positions returns, for each device of a row group, its position among sorted IDs, or -1.
func (d *decoder) positions(f *segmentFile, g *rowGroup, ids []string) (out []int32, err error) {
	defer guard(&err)
	n, err := d.dictionary(f, g, colDevice)
	if err != nil {
		return nil, err
	}
	out = make([]int32, 0, min(n, len(d.plain)/4))
	next := 0
	for b := slices.Clip(d.plain); len(b) > 0; {
		id := b[4:][:le32(b)]
		b = b[4+len(id):]
		if next < len(ids) && ids[next] != string(id) && ids[next] < string(id) {
			next = gallop(ids, next, id)
		}
		if next < len(ids) && ids[next] == string(id) {
			out = append(out, int32(next))
			next++
		} else {
			out = append(out, -1)
		}
	}
	return out, nil
}

// gallop returns the first position after lo whose ID is not less than id. It is usually close.
func gallop(ids []string, lo int, id []byte) int {
	step := 1
	for lo+step < len(ids) && ids[lo+step] < string(id) {
		lo += step
		step *= 2
	}
	for step /= 2; step > 0; step /= 2 {
		if lo+step < len(ids) && ids[lo+step] < string(id) {
			lo += step
		}
	}
	return lo + 1
}

// loadRows decodes the columns that select rows first, and the others only if a row is selected.
func (sc *pageScanner) loadRows(f *segmentFile, ref pageRef, rows *scan.Rows) error {
	d, g := sc.decoder, &f.groups[ref.group]
	t, err := sc.group(f, ref.groupKey, rows)
	if err != nil {
		return err
	}
	if ref.page+1 < len(g.pages) {
		defer sc.keep(ref.groupKey, t)
	}
	if err := sc.selectSeries(f, g, ref.page, t, rows); err != nil || len(sc.runs) == 0 {
		return err
	}
	if d.times, err = d.timestamps(f, g, colTime, ref.page, d.times); err != nil {
		return fmt.Errorf("time: %w", err)
	}
	details := sc.selectTimes(t) || sc.request.Details
	if len(sc.runs) == 0 {
		return nil
	}
	if err := sc.decodeNumbers(f, g, ref.page, t, details); err != nil {
		return err
	}
	columns := scan.Columns{Times: d.times, Values: d.values, Received: d.received, Scores: d.scores, Qualities: d.qualities}
	count := int32(0)
	for _, r := range sc.runs {
		if sensor := &t.sensors[r.sensor]; details && sc.needsEachRow(t, r) {
			sc.addEachRow(r, sensor, rows)
		} else {
			rows.AddRange(int(r.device), sensor.name, &columns, int(r.lo), int(r.hi))
		}
		count += r.hi - r.lo
	}
	sc.store.metrics.readPoints.Add(float64(count))
	return nil
}

// selectSeries fills sc.runs with the wanted series of a page.
func (sc *pageScanner) selectSeries(f *segmentFile, g *rowGroup, page int, t *scannedGroup, rows *scan.Rows) (err error) {
	d := sc.decoder
	if d.deviceRuns, err = d.numberRuns(f, g, colDevice, page, len(t.devices), d.deviceRuns); err != nil {
		return fmt.Errorf("device_id: %w", err)
	}
	if d.sensorRuns, err = d.numberRuns(f, g, colSensor, page, len(t.sensors), d.sensorRuns); err != nil {
		return fmt.Errorf("sensor: %w", err)
	}
	runs, sensors, lo := sc.runs[:0], d.sensorRuns, int32(0)
	for _, r := range d.deviceRuns {
		device := t.devices[r.number]
		if int(device) < rows.First || int(device) > rows.Last {
			lo = r.end
		}
		for lo < r.end {
			for sensors[0].end <= lo {
				sensors = sensors[1:]
			}
			hi := min(r.end, sensors[0].end)
			if sensor := sensors[0].number; t.sensors[sensor].name != scan.Unselected {
				runs = append(runs, seriesRun{device, int32(sensor), lo, hi})
			}
			lo = hi
		}
	}
	sc.runs = runs
	return nil
}

// selectTimes narrows sc.runs to the range of the request, and reports whether some need addEachRow.
func (sc *pageScanner) selectTimes(t *scannedGroup) (eachRow bool) {
	columns, kept := scan.Columns{Times: sc.decoder.times}, sc.runs[:0]
	for _, r := range sc.runs {
		from, to := sc.request.From, sc.request.To
		if t.sensors[r.sensor].rollup {
			from, to = store.HourOf(from), max(to, store.HourOf(to-1)+store.RollupStep)
		}
		if lo, hi := columns.Within(int(r.lo), int(r.hi), from, to); lo < hi {
			r.lo, r.hi = int32(lo), int32(hi)
			kept = append(kept, r)
			eachRow = eachRow || sc.needsEachRow(t, r)
		}
	}
	sc.runs = kept
	return eachRow
}

func (sc *pageScanner) needsEachRow(t *scannedGroup, r seriesRun) bool {
	return t.sensors[r.sensor].rollup || len(sc.deleted) > 0 && sc.deleted[int(r.device)] != nil
}

func (sc *pageScanner) decodeNumbers(f *segmentFile, g *rowGroup, page int, t *scannedGroup, details bool) (err error) {
	d := sc.decoder
	if t.numbers == nil {
		numbers, err := d.numberDicts(f, g)
		if err != nil {
			return err
		}
		t.numbers = &numbers
		t.bytes += 8*len(numbers.values) + 4*len(numbers.scores)
	}
	if details {
		return d.numberColumns(f, g, page, t.numbers)
	}
	if err := d.selectedValues(f, g, page, t.numbers.values, sc.runs); err != nil {
		return fmt.Errorf("value: %w", err)
	}
	if sc.request.NeedsReceived() {
		if d.received, err = d.timestamps(f, g, colReceived, page, d.received); err != nil {
			return fmt.Errorf("received: %w", err)
		}
	}
	return nil
}

// addEachRow adds rows that belong to rollups or may be deleted.
func (sc *pageScanner) addEachRow(r seriesRun, sensor *scannedSensor, rows *scan.Rows) {
	d, deleted := sc.decoder, sc.deleted[int(r.device)]
	for i := r.lo; i < r.hi; i++ {
		p := store.Point{Time: d.times[i], Received: d.received[i], Sensor: sensor.stored, Value: d.values[i], Score: d.scores[i], Quality: d.qualities[i]}
		switch {
		case deleted.Covers(p.Sensor, p.Time, p.Received):
		case sensor.rollup:
			rows.AddSummary(int(r.device), sensor.name, new(rollupPart(&p)))
		default:
			rows.Add(int(r.device), sensor.name, new(p.Row()))
		}
	}
}
