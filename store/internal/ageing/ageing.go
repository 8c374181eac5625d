package ageing

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"os"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

// The parameters that the store must share.
const (
	Shard     telemetry.ShardID = 1
	Retention                   = 30 * 24 * time.Hour
	Day                         = 24 * 3600 * 1_000_000 // microseconds
	// Days are two years. They and halfYear are whole weeks, so that weekly chunks are equally full.
	Days = 105 * 7
)

const (
	halfYear         = 26 * 7
	growthMax        = 1.2
	flushesPerDay    = 2
	messagesPerFlush = 6
	devicesDefault   = 20
	wrongClock       = "wrong-clock"
	clockError       = 3654 * Day
	tracker          = "tracker"
)

// Store is the store under test. Times are in microseconds.
type Store struct {
	Flush func(b *telemetry.Batch, now int64) error
	// EndDay runs retention and the other maintenance.
	EndDay func(now int64) error
	Read   func(store.Query) ([]store.Point, error)
	// Measure returns the size of the store and the cost of a query, by name.
	Measure func(day store.Query) map[string]float64
}

// Fleet generates the flushes of one shard.
type Fleet struct {
	start   int64
	devices int
	index   uint64
	recent  []*telemetry.Batch // within the retention
}

// NewFleet begins at a midnight.
func NewFleet(start int64) *Fleet {
	devices, _ := strconv.Atoi(os.Getenv("SLUICE_AGEING_DEVICES"))
	return &Fleet{start: start, devices: cmp.Or(devices, devicesDefault)}
}

// Live runs the test.
func (f *Fleet) Live(t *testing.T, s Store) {
	t.Helper()
	var young map[string]float64
	for day := 1; day <= Days; day++ {
		end := f.start + int64(day)*Day
		for now := end - Day + Day/flushesPerDay; now <= end; now += Day / flushesPerDay {
			if err := s.Flush(f.flush(day, now), now); err != nil {
				t.Fatalf("flush on day %d: %v", day, err)
			}
		}
		if err := s.EndDay(end); err != nil {
			t.Fatalf("maintenance on day %d: %v", day, err)
		}
		if day == halfYear {
			young = f.check(t, s, end)
		}
	}
	old := f.check(t, s, f.start+Days*Day)
	for _, name := range slices.Sorted(maps.Keys(young)) {
		t.Logf("%s: %v after six months, %v after two years", name, young[name], old[name])
		if young[name] == 0 || old[name] > growthMax*young[name] {
			t.Errorf("%s: %v after two years, want at most %v times %v", name, old[name], growthMax, young[name])
		}
	}
}

// check compares every reading within the retention, and measures the store.
func (f *Fleet) check(t *testing.T, s Store, now int64) map[string]float64 {
	t.Helper()
	want := map[string][]store.Point{}
	for _, b := range f.recent {
		for _, r := range b.Rows {
			want[b.Devices[r.Device]] = append(want[b.Devices[r.Device]], store.Point{Time: r.Time, Sensor: b.Sensors[r.Sensor], Value: r.Value})
		}
	}
	for device, points := range want {
		slices.SortFunc(points, func(a, b store.Point) int { return a.Compare(&b) })
		got, err := s.Read(store.Query{Device: device, From: points[0].Time, To: math.MaxInt64, Limit: 100_000, Include: telemetry.QualityText})
		if err != nil || !slices.EqualFunc(got, points, func(a, b store.Point) bool { return a.Compare(&b) == 0 }) {
			t.Fatalf("%s: got %d readings, want %d equal ones: %v", device, len(got), len(points), err)
		}
	}
	// The day is old enough to be compressed in a database.
	return s.Measure(store.Query{Device: tracker, From: now - 20*Day, To: now - 19*Day, Limit: 1000, Include: telemetry.QualityText})
}

// namedRow is a row before its batch has dictionaries.
type namedRow struct {
	device, sensor string
	telemetry.Row
}

// flush returns the batch of the period before now.
func (f *Fleet) flush(day int, now int64) *telemetry.Batch {
	const period = Day / flushesPerDay
	devices := []string{tracker, wrongClock}
	for d := range f.devices {
		devices = append(devices, fmt.Sprintf("filler-%05d", day/7+d))
	}
	f.index++
	b := &telemetry.Batch{Shard: Shard, From: f.index - 1, To: f.index, Term: 1, Devices: slices.Sorted(slices.Values(devices))}
	var rows []namedRow
	for _, device := range b.Devices {
		for i := range int64(messagesPerFlush) {
			rows = append(rows, message(b, device, day, now-period+i*period/messagesPerFlush)...)
		}
		b.Updates = append(b.Updates, telemetry.DeviceUpdate{Device: device, FirstSeen: f.start, LastSeen: now})
	}
	addRows(b, rows)
	f.recent = append(f.recent, b)
	f.recent = f.recent[max(0, len(f.recent)-int(Retention.Microseconds()/period)):]
	return b
}

// message returns a number and a text, and records the change of the text's attribute in the batch.
func message(b *telemetry.Batch, device string, day int, received int64) []namedRow {
	row := telemetry.Row{Time: received, Received: received, Value: float64(received / 1e6 % 97)}
	text := fmt.Sprintf("B-%04d", day)
	switch device {
	case wrongClock:
		row.Time += clockError
		row.Quality = telemetry.QualityFuture
	case tracker:
		text = fmt.Sprint("at ", received)
	}
	b.Messages++
	if device == tracker || received%Day == 0 {
		b.Changes = append(b.Changes, telemetry.Change{Device: device, Attribute: "batch_id", Value: text, Time: row.Time, Position: b.To<<16 + b.Messages})
	}
	state := row
	state.Value = 1
	state.Quality |= telemetry.QualityText
	return []namedRow{{device, "kg", row}, {device, telemetry.Key{Sensor: "batch_id", IsText: true, Text: text}.String(), state}}
}

func addRows(b *telemetry.Batch, rows []namedRow) {
	slices.SortStableFunc(rows, func(x, y namedRow) int {
		return cmp.Or(cmp.Compare(x.device, y.device), cmp.Compare(x.sensor, y.sensor))
	})
	for i := range rows {
		b.Sensors = append(b.Sensors, rows[i].sensor)
	}
	slices.Sort(b.Sensors)
	b.Sensors = slices.Compact(b.Sensors)
	for _, r := range rows {
		device, _ := slices.BinarySearch(b.Devices, r.device)
		sensor, _ := slices.BinarySearch(b.Sensors, r.sensor)
		r.Device, r.Sensor = uint32(device), uint32(sensor)
		b.Rows = append(b.Rows, r.Row)
	}
}
