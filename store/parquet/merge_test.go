package parquet

import (
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"testing"

	"github.com/parquet-go/parquet-go/encoding/delta"

	"github.com/sluice-iot/sluice/internal/lib/zhint"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

// irregular is flush n of a fleet whose devices and sensors come and go, and whose times overlap those of other flushes.
func irregular(n uint64, devices int) *telemetry.Batch {
	rng := rand.New(rand.NewPCG(n, 2))
	g := batchBuilder{sensors: dictionaryOf{index: map[string]uint32{}}}
	for d := range devices {
		device, span := fmt.Sprintf("sensor-%05d", d), int64(4)
		if d == 4 {
			span = 200
		}
		for sensor := rng.IntN(9); sensor < 6; sensor += 1 + rng.IntN(6) {
			for at := rng.Int64N(4); at < span; at += 1 + rng.Int64N(4) {
				g.add(device, strconv.Itoa(sensor+d/5000), telemetry.Row{Time: t0 + at, Received: t0 + int64(n), Value: float64(rng.IntN(3))})
			}
		}
	}
	b := g.batch()
	b.Shard, b.From, b.To = 1, n, n+1
	return b
}

// rewriteFooter changes the metadata of a file that the store has not opened yet.
func rewriteFooter(t *testing.T, s *Store, seg store.Segment, change func(*metadata)) {
	t.Helper()
	data, err := os.ReadFile(s.Path(seg))
	if err != nil {
		t.Fatal(err)
	}
	end := len(data) - tailBytes
	body := end - int(le32(data[end:]))
	file, meta, err := parseFooter(slices.Clone(data[body:end]), int64(body))
	if err != nil {
		t.Fatal(err)
	}
	change(meta)
	data, err = appendFooter(data[:body], meta, file.RowGroups)
	if err := errors.Join(err, os.WriteFile(s.Path(seg), data, 0o600)); err != nil {
		t.Fatal(err)
	}
}

func TestMergingByNumbersGivesTheSameFileAsMergingByNames(t *testing.T) {
	testenv.Long(t)
	s, m := newStore(t), &model{}
	for n := range uint64(4) {
		m.batches = append(m.batches, irregular(n, groupDevices+1000))
		if _, err := s.Write(t.Context(), m.batches[n]); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := s.merge(t.Context(), s.Segments(1)[1:3]); err != nil {
		t.Fatal(err)
	}
	merged := func(byDigest bool) []byte {
		path, merger := t.TempDir()+"/merged", &fileMerger{store: s, inputs: s.Segments(1), byDigest: byDigest}
		_, mergeErr := s.runMerger(t.Context(), path, merger)
		data, err := os.ReadFile(path)
		if err := errors.Join(mergeErr, err); err != nil || merger.byDigest != byDigest {
			t.Fatalf("merged by digest: %v, want %v; %v", merger.byDigest, byDigest, err)
		}
		return data
	}
	if !slices.Equal(merged(false), merged(true)) {
		t.Error("the files differ")
	}
	holds(t, s, 1, m)
}

func TestCompactionFallsBackToDigests(t *testing.T) {
	other := fleet(1, 3, 4, 5, 6, t0+180e6) // the fourth flush, but for one value
	other.Rows[7].Value++
	var sum rowSum
	sum.setSensors(other.Sensors)
	sum.add(other.Devices, other.Rows)
	for name, c := range map[string]struct {
		change  func(*metadata)
		damaged bool
	}{
		"earlier release":                   {func(m *metadata) { m.RowSum = 0 }, false},
		"wrong sum":                         {func(m *metadata) { m.RowSum++ }, false},
		"wrong value":                       {func(m *metadata) { m.RowSum, m.Digest = sum.sum, Digest(other) }, true},
		"wrong value in an earlier release": {func(m *metadata) { m.RowSum, m.Digest = 0, Digest(other) }, true},
	} {
		t.Run(name, func(t *testing.T) {
			s := newStore(t)
			m := flushes(t, s, 1, compactFilesMin)
			changed := s.Segments(1)[3]
			rewriteFooter(t, s, changed, c.change)
			s.Close()
			s = open(t, s.cfg.Dir)
			if did, err := s.Compact(t.Context(), 1); did == c.damaged || errors.Is(err, ErrCorrupt) != c.damaged {
				t.Fatalf("compacted: %v, %v", did, err)
			}
			if !c.damaged {
				holds(t, s, 1, m)
			} else if got := s.Missing(1, compactFilesMin); !slices.Equal(got, []store.Range{changed.Range()}) {
				t.Errorf("%v is missing, want %v", got, changed.Range())
			}
		})
	}
}

func TestAlignedDeltasOfEveryWidthDecode(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	for _, n := range []int{1, 2, 256, 257, 258, 2048, 2049, 2050, 5000} {
		for shift := range 65 {
			want := make([]int64, n)
			for i := range want {
				want[i] = int64(rng.Uint64() >> shift)
			}
			page := appendAlignedDeltas(nil, want, make([]telemetry.Row, n), new(zhint.Hints))
			if got, err := new(delta.BinaryPackedEncoding).DecodeInt64(nil, page); err != nil || !slices.Equal(got, want) {
				t.Fatalf("%d values of %d bits decode to others: %v", n, 64-shift, err)
			}
		}
	}
}

func TestMicrosecondsAreWrittenAsDecimals(t *testing.T) {
	values := []int64{0, -t0, 1e16, math.MaxInt64}
	for lane := range int64(10_000) {
		values = append(values, lane*1_0001_0001_0001, 1234e12+lane*1_0001_0001)
	}
	for _, v := range values {
		if got := appendMicros(nil, v); string(got) != strconv.FormatInt(v, 10) {
			t.Fatalf("%d is written as %s", v, got)
		}
	}
}

func TestTimesAreStoredOnceForAllSensorsOfADevice(t *testing.T) {
	for _, perSeries := range []int{60, 960, 3000} {
		rows := fleet(1, 0, 1, 1+4000/perSeries, perSeries, t0).Rows
		times := make([]int64, len(rows))
		for i := range rows {
			times[i] = rows[i].Time
		}
		var hints zhint.Hints
		page := appendAlignedDeltas(nil, times, rows, &hints)
		e := zhint.Encoder{RawLiterals: true}
		if size := len(e.Append(nil, page, hints)); size > len(page)*28/100 {
			t.Errorf("with %d rows per series, %d bytes shrink to %d, want about a quarter", perSeries, len(page), size)
		}
	}
}
