package window

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/sluice-iot/sluice/telemetry"
)

// named is a row without dictionaries.
type named struct {
	device, sensor string
	row            telemetry.Row
}

func compareNamed(a, b named) int {
	return cmp.Or(cmp.Compare(a.device, b.device), cmp.Compare(a.sensor, b.sensor), cmp.Compare(a.row.Time, b.row.Time))
}

func nameOf(device string, sensors []string, r telemetry.Row) named {
	n := named{device, sensors[r.Sensor], r}
	n.row.Device, n.row.Sensor = 0, 0
	return n
}

func namedRows(b *telemetry.Batch) (list []named) {
	for _, r := range b.Rows {
		list = append(list, nameOf(b.Devices[r.Device], b.Sensors, r))
	}
	return list
}

const flooder = "d050"

// untidyBatch has devices with different sensors and unordered times, some with only changes, and one that floods.
func untidyBatch(rng *rand.Rand, from uint64) *telemetry.Batch {
	b := &telemetry.Batch{From: from, To: from + 10, Entries: []byte{byte(from)}}
	b.Sensors = []string{"a", "b", "c", "d", "e"}[rng.IntN(3):]
	for d := range 100 {
		id := fmt.Sprintf("d%03d", d)
		b.Devices = append(b.Devices, id)
		rows := rng.IntN(3) * rng.IntN(20)
		if id == flooder {
			rows = 3 * pageItems
		}
		for range rows {
			b.Rows = append(b.Rows, telemetry.Row{
				Device: uint32(d), Sensor: uint32(rng.IntN(len(b.Sensors))), Time: rng.Int64N(1000), Received: rng.Int64N(1 << 50),
				Value: rng.NormFloat64(), Score: rng.Float32(), Quality: telemetry.Quality(rng.IntN(256)), Again: rng.IntN(9) == 0,
			})
		}
		for range rng.IntN(3) {
			change := telemetry.Change{Device: id, Attribute: "k", Value: fmt.Sprint(rng.Int()), Gone: rng.IntN(4) == 0, Time: -5, Position: rng.Uint64()}
			b.Changes = append(b.Changes, change)
		}
	}
	slices.SortStableFunc(b.Rows, func(x, y telemetry.Row) int {
		return cmp.Or(cmp.Compare(x.Device, y.Device), cmp.Compare(x.Sensor, y.Sensor), cmp.Compare(x.Time, y.Time))
	})
	return b
}

// filled returns a flush of five runs, and their contents in the order of the log.
func filled(t *testing.T, seed uint64) (f *Flush, rows []named, changes []telemetry.Change) {
	buffer := NewBuffer(t.TempDir())
	rng := rand.New(rand.NewPCG(seed, 0))
	for i := range uint64(5) {
		b := untidyBatch(rng, 10*i)
		if err := buffer.Append(b); err != nil {
			t.Fatal(err)
		}
		rows = append(rows, namedRows(b)...)
		changes = append(changes, b.Changes...)
	}
	f = &Flush{Head: &telemetry.Batch{To: 50}, Runs: buffer.Runs(), PartRows: 2000, Prepare: func(*telemetry.Batch) {}}
	buffer.Reset()
	return f, rows, changes
}

func collect(t *testing.T, each func(func(*telemetry.Batch) error) error, check func(*telemetry.Batch)) (rows []named, changes []telemetry.Change) {
	t.Helper()
	err := each(func(b *telemetry.Batch) error {
		check(b)
		rows = append(rows, namedRows(b)...)
		changes = append(changes, b.Changes...)
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	slices.SortStableFunc(rows, compareNamed)
	return rows, changes
}

func TestPartsAreSortedBoundedAndComplete(t *testing.T) {
	for seed := range uint64(5) {
		f, want, wantChanges := filled(t, seed)
		seen := map[string]bool{}
		got, changes := collect(t, f.Parts, func(b *telemetry.Batch) {
			if len(b.Rows) > 2*f.PartRows+pageItems || !slices.IsSortedFunc(namedRows(b), compareNamed) {
				t.Errorf("seed %d: a part of %d rows is too large or unsorted", seed, len(b.Rows))
			}
			for _, id := range b.Devices {
				if seen[id] && id != flooder {
					t.Errorf("seed %d: %s is in two parts", seed, id)
				}
				seen[id] = true
			}
		})
		slices.SortStableFunc(want, compareNamed)
		slices.SortStableFunc(wantChanges, func(a, b telemetry.Change) int { return cmp.Compare(a.Device, b.Device) })
		if !slices.Equal(got, want) || !slices.Equal(changes, wantChanges) {
			t.Errorf("seed %d: %d rows and %d changes differ from the %d and %d appended", seed, len(got), len(changes), len(want), len(wantChanges))
		}
	}
}

func TestPagesHaveAllRowsOfTheirDevices(t *testing.T) {
	f, all, _ := filled(t, 1)
	devices := []string{"a", "d000", "d049", flooder, "d0505", "d099", "z"}
	var got []named
	var reader Reader
	for _, run := range f.Runs {
		for _, page := range run.Pages(devices, 0, 1000) {
			err := reader.Read(run, page, devices, func(device int, rows []telemetry.Row) {
				for _, r := range rows {
					got = append(got, nameOf(devices[device], run.Sensors(), r))
				}
			})
			if err != nil {
				t.Fatal(err)
			}
		}
		if one, later := len(run.Pages([]string{"d020"}, 0, 1000)), len(run.Pages(devices, 1000, 2000)); one != 1 || later != 0 {
			t.Errorf("%d pages for one device and %d for a later period, want 1 and 0", one, later)
		}
	}
	if want := slices.DeleteFunc(all, func(n named) bool { return !slices.Contains(devices, n.device) }); !slices.Equal(got, want) {
		t.Errorf("%d rows differ from the %d appended", len(got), len(want))
	}
}

func TestDeletedAndOmittedRowsReachNeitherPartsNorJournal(t *testing.T) {
	f, all, _ := filled(t, 2)
	f.Deleted = func(id string) Deletion {
		if id == flooder {
			return Deletion{Index: 51}
		}
		return Deletion{Index: 10, Ranges: telemetry.RangeDeletions{{Sensor: "e", To: 500, Received: 1 << 50}}}
	}
	f.Prepare = func(b *telemetry.Batch) {
		b.Rows = slices.DeleteFunc(b.Rows, func(r telemetry.Row) bool {
			duplicate := r.Again && r.Value > 0
			if duplicate {
				f.Omit(b, &r)
			}
			return duplicate
		})
	}
	want := slices.DeleteFunc(all, func(n named) bool {
		return n.device == flooder || n.sensor == "e" && n.row.Time < 500 || n.row.Again && n.row.Value > 0
	})
	parts, _ := collect(t, f.Parts, func(*telemetry.Batch) {})
	journal, _ := collect(t, f.Journal, func(b *telemetry.Batch) {
		if !slices.Equal(b.Entries, []byte{byte(b.From)}) {
			t.Errorf("the run from %d has the entry index %v", b.From, b.Entries)
		}
	})
	for _, list := range [][]named{want, parts, journal} {
		slices.SortFunc(list, func(a, b named) int { return cmp.Compare(a.row.Value, b.row.Value) })
	}
	if !slices.Equal(parts, want) || !slices.Equal(journal, want) {
		t.Errorf("%d rows in the parts and %d in the journal, want %d", len(parts), len(journal), len(want))
	}
}

func TestDamagedFileIsDetected(t *testing.T) {
	f, _, _ := filled(t, 3)
	if _, err := f.Runs[0].file.WriteAt([]byte("damage"), f.Runs[2].pages[1].offset+100); err != nil {
		t.Fatal(err)
	}
	if err := f.Parts(func(*telemetry.Batch) error { return nil }); !errors.Is(err, ErrUnreadable) {
		t.Errorf("got %v, want ErrUnreadable", err)
	}
}
