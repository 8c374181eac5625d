package plan

import (
	"cmp"
	"fmt"
	"io"
	"log/slog"
	"math"
	"math/rand/v2"
	"runtime"
	"slices"
	"testing"

	"github.com/hashicorp/raft"
	"github.com/jackc/pgx/v5"

	"github.com/sluice-iot/sluice/anomaly"
	"github.com/sluice-iot/sluice/internal/features/components"
	"github.com/sluice-iot/sluice/internal/testing/blocktest"
	"github.com/sluice-iot/sluice/internal/testing/pgtest"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
	"github.com/sluice-iot/sluice/shard/device/readings"
	"github.com/sluice-iot/sluice/shard/machine"
	"github.com/sluice-iot/sluice/store/parquet"
	"github.com/sluice-iot/sluice/store/postgres"
	"github.com/sluice-iot/sluice/telemetry"
	"github.com/sluice-iot/sluice/telemetry/block"
	"github.com/sluice-iot/sluice/wal"
)

var quiet = slog.New(slog.DiscardHandler)

// holds fails when what the plan calculates is more than 15 % off what the code does.
func holds(t *testing.T, what string, got, planned float64) {
	t.Helper()
	t.Logf("%s: %.4g, planned %.4g", what, got, planned)
	if !(math.Abs(planned/got-1) <= 0.15) {
		t.Errorf("%s is %.4g, but plans count on %.4g: put the values that this test prints into constants.go", what, got, planned)
	}
}

// fleet has devices with a rhythm that their clocks and the network disturb, and sensors that follow the day with noise.
type fleet struct {
	devices, sensors int
	every            Span
	rng              *rand.Rand
}

func newFleet(devices, sensors int, every Span) *fleet {
	return &fleet{devices: devices, sensors: sensors, every: every, rng: rand.New(rand.NewPCG(1, 2))}
}

var usualSensors = [...]struct {
	name                string
	level, swing, noise float64 // in units of the last digit
	digits              uint8
}{{"temperature", 2100, 400, 10, 2}, {"humidity", 480, 100, 5, 1}, {"pressure", 10130, 20, 1, 1}, {"battery", 3610, 20, 5, 3}}

// message is number i of all devices together.
func (f *fleet) message(i int) telemetry.Message {
	device := i % f.devices
	at := blocktest.Epoch + int64(float64(i)*float64(f.every)*1e6/float64(f.devices)) + f.rng.Int64N(20)*1000
	m := telemetry.Message{
		Device: fmt.Sprintf("sensor-%07d", device*48), Time: at, Received: at + 5_000 + int64(20_000*f.rng.ExpFloat64()),
		Attributes: []telemetry.Attribute{{Key: "firmware_version", Value: "1.2.3"}, {Key: "signal_strength", Value: fmt.Sprint(-50 - device%30)}},
	}
	wave := math.Sin(2*math.Pi*float64(at)/1e6/day + float64(device))
	for k := range f.sensors {
		s := usualSensors[k%len(usualSensors)]
		m.Readings = append(m.Readings, telemetry.Reading{
			Sensor: fmt.Sprintf("%s%.0d", s.name, k/len(usualSensors)),
			Value:  telemetry.Value{Kind: telemetry.KindDecimal, Mantissa: int64(s.level + s.swing*wave + s.noise*f.rng.NormFloat64()), Scale: s.digits},
		})
	}
	return m
}

// block is number seq, from 1 on.
func (f *fleet) block(t *testing.T, seq uint64, size int) []byte {
	ms := make([]telemetry.Message, size)
	for i := range ms {
		ms[i] = f.message(int(seq-1)*size + i)
	}
	return blocktest.Encode(t, block.Header{Origin: "n0.00000001", Epoch: 1, Seq: seq, Shard: 3}, ms...)
}

// replica lets a shard's machine apply so many messages of each device. Rows are flushed at once, to row if there is one.
func (f *fleet) replica(t *testing.T, messages int, row func(round int, device, sensor string, r telemetry.Row)) *machine.Machine {
	m := machine.New(machine.Config{Shard: 3, Detector: anomaly.New(anomaly.DefaultParams()), Features: components.New})
	answers := make([]any, 1)
	m.Apply([]machine.Entry{{Index: 1, Term: 1, Data: machine.FeatureEntry(machine.FeatureLevel)}}, answers)
	if err, ok := answers[0].(error); ok {
		t.Fatal(err)
	}
	var decoded block.Block
	for round := range messages {
		index := uint64(2*round + 2)
		m.Apply([]machine.Entry{{Index: index, Term: 1, Data: f.block(t, uint64(round+1), f.devices)}}, answers)
		if res, ok := answers[0].(readings.Result); !ok || res.Status != readings.StatusApplied {
			t.Fatalf("round %d is answered with %+v", round, answers[0])
		}
		for p := range m.Blocks(index-1, index).All() {
			if row == nil {
				break
			}
			err := m.Readings(p, &decoded, func(e *block.Entry, r *block.Reading, k readings.Mark) {
				row(round, decoded.Devices[e.Device], decoded.Sensors[r.Sensor], telemetry.Row{Time: e.Time, Received: e.Received, Value: r.Value.Float64(), Score: k.Score, Quality: k.Quality})
			})
			if err != nil {
				t.Fatal(err)
			}
		}
		m.Apply([]machine.Entry{{Index: index + 1, Term: 1, Data: machine.FlushedEntry(telemetry.LaneLive, index, telemetry.Gap{})}}, answers)
		if err, ok := answers[0].(error); ok {
			t.Fatal(err)
		}
	}
	return m
}

// warmUp is how many messages of a device it takes until its readings have scores.
const warmUp = 220

// batch has so many rows of each series, with the detectors' scores.
func (f *fleet) batch(t *testing.T, perSeries int) *telemetry.Batch {
	b := &telemetry.Batch{Shard: 3, To: 1, Term: 1, Messages: uint64(f.devices * perSeries)}
	type named struct {
		device, sensor string
		telemetry.Row
	}
	var rows []named
	f.replica(t, warmUp+perSeries, func(round int, device, sensor string, r telemetry.Row) {
		if round >= warmUp {
			rows, b.Devices, b.Sensors = append(rows, named{device, sensor, r}), append(b.Devices, device), append(b.Sensors, sensor)
		}
	})
	b.Devices, b.Sensors = slices.Compact(slices.Sorted(slices.Values(b.Devices))), slices.Compact(slices.Sorted(slices.Values(b.Sensors)))
	slices.SortStableFunc(rows, func(x, y named) int { return cmp.Or(cmp.Compare(x.device, y.device), cmp.Compare(x.sensor, y.sensor)) })
	for _, r := range rows {
		device, _ := slices.BinarySearch(b.Devices, r.device)
		r.Device, r.Sensor = uint32(device), uint32(slices.Index(b.Sensors, r.sensor))
		b.Rows = append(b.Rows, r.Row)
	}
	for _, d := range b.Devices {
		b.Updates = append(b.Updates, telemetry.DeviceUpdate{Device: d, FirstSeen: blocktest.Epoch, LastSeen: b.Rows[0].Received, Attributes: f.message(0).Attributes})
	}
	return b
}

func liveHeap() float64 {
	runtime.GC()
	runtime.GC() // pools are emptied by the second
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return float64(m.HeapAlloc)
}

// footprint is the memory and the snapshot of a device. What a shard takes in any case is left out: it is the difference
// between two shards, of so many devices and of twice as many.
func footprint(t *testing.T, devices, sensors int, every Span, messages int) (memory, snapshot float64) {
	for i, sign := range []float64{-1, 1} {
		m := newFleet(devices*(i+1), sensors, every).replica(t, messages, nil)
		s := m.Checkpoint(0)
		size, err := s.Write(io.Discard)
		if err != nil {
			t.Fatal(err)
		}
		s.Release()
		with := liveHeap()
		runtime.KeepAlive(m)
		memory += sign * (with - liveHeap()) / float64(devices)
		snapshot += sign * float64(size.Whole) / float64(devices)
	}
	return memory, snapshot
}

func TestConstantsOfMemory(t *testing.T) {
	testenv.Long(t)
	usual, snapshot := footprint(t, 256, 4, 10, warmUp)
	large, _ := footprint(t, 64, 16, 10, warmUp)
	fast, _ := footprint(t, 32, 4, 0.1, 1500)
	t.Logf("memoryDevice %.0f, memorySensor %.0f, memoryWindowReading %.2f, snapshotShare %.2f", usual, (large-usual)/12, (fast-usual)/(4*(1200-windowMessagesMin)), snapshot/usual)
	holds(t, "a device", usual, deviceBytes(4, 10))
	holds(t, "a device with 16 sensors", large, deviceBytes(16, 10))
	holds(t, "a device with ten messages a second", fast, deviceBytes(4, 0.1))
	holds(t, "snapshot of a device", snapshot, deviceBytes(4, 10)*snapshotShare)
}

// logged is what a block of so many messages takes in the log.
func logged(t *testing.T, sensors, size int) float64 {
	const blocks = 64
	l, err := wal.Open(quiet, nil, wal.Config{Dir: t.TempDir(), Node: "n0.00000001", SegmentBytes: 1 << 20})
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	f, entries := newFleet(20_000, sensors, 10), make([]*raft.Log, blocks)
	for i := range entries {
		entries[i] = &raft.Log{Index: uint64(i + 1), Term: 1, Type: raft.LogCommand, Data: f.block(t, uint64(i+1), size)}
	}
	if err := l.Group(4).StoreLogs(entries); err != nil {
		t.Fatal(err)
	}
	return float64(l.Group(4).BytesSince(0)) / blocks // not all that is written: that has markers, which a timer decides
}

func TestConstantsOfTheLog(t *testing.T) {
	one, some, many, wide := logged(t, 4, 1), logged(t, 4, 16), logged(t, 4, 256), logged(t, 16, 16)
	t.Logf("logBlock %.0f, logMessage %.1f, logReading %.2f", one, (some-one)/15, (wide-some)/16/12)
	holds(t, "a block of one message", one, logBytes(1, 1, 4))
	holds(t, "a block of 16", some, logBytes(16, 1, 4))
	holds(t, "a block of 16 with 16 sensors", wide, logBytes(16, 1, 16))
	if planned := logBytes(256, 1, 4); many > planned {
		t.Errorf("a block of 256 is %.0f, but plans count on at most %.0f", many, planned)
	}
}

func TestConstantsOfTheEmbeddedStore(t *testing.T) {
	stored := func(devices, perSeries int) float64 {
		s, err := parquet.Open(quiet, nil, parquet.Config{Dir: t.TempDir()})
		if err != nil {
			t.Fatal(err)
		}
		defer s.Close()
		seg, err := s.Write(t.Context(), newFleet(devices, 4, 10).batch(t, perSeries))
		if err != nil {
			t.Fatal(err)
		}
		return float64(seg.Bytes) / float64(seg.Rows)
	}
	short, long := stored(256, 10), stored(128, 100)
	series := (short - long) / (1.0/10 - 1.0/100)
	t.Logf("storedReading %.2f, storedSeries %.1f", long-series/100, series)
	holds(t, "a reading, with 10 of a series in a file", short, storedBytes(10))
	holds(t, "a reading, with 100", long, storedBytes(100))
}

func TestConstantsOfTheDatabase(t *testing.T) {
	url := pgtest.Start(t, pgtest.Options{}).Database(t)
	db, err := postgres.Open(quiet, nil, postgres.Config{URL: url, Cluster: func() string { return "c1" }})
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	b := newFleet(100, 4, 10).batch(t, 50)
	if err := db.Write(t.Context(), b); err != nil {
		t.Fatal(err)
	}
	conn, err := pgx.Connect(t.Context(), url)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close(t.Context())
	var size float64
	if err := conn.QueryRow(t.Context(), "select sum(pg_total_relation_size(part))::float8 from (select distinct tableoid as part from telemetry) parts").Scan(&size); err != nil {
		t.Fatal(err)
	}
	holds(t, "databaseReading", size/float64(len(b.Rows)), databaseReading)
}
