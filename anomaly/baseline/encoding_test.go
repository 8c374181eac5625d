package baseline

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"math"
	"math/rand/v2"
	"os"
	"slices"
	"testing"

	"github.com/sluice-iot/sluice/internal/lib/format"
)

func checkResult(r Result) error {
	finite := func(v float64) bool { return !math.IsNaN(v) && !math.IsInf(v, 0) }
	total := 0.0
	for _, c := range r.Contributions {
		if total += c.Share; !finite(c.Value) || !finite(c.Expected) || !(c.Share > 0) || c.Rows < 1 {
			return fmt.Errorf("invalid contribution %+v", c)
		}
	}
	if !finite(r.Score) || r.Score < 0 || r.Score > 1 && (r.Clear || math.Abs(total-1) > 1e-9) {
		return fmt.Errorf("invalid result %+v", r)
	}
	return nil
}

// stored is a model of pump(1, 3000) in the current format.
func stored(tb testing.TB) []byte { return storedIn(tb, version) }

func storedIn(tb testing.TB, formatVersion int) []byte {
	data, err := os.ReadFile(fmt.Sprint("testdata/pump.v", formatVersion))
	if err != nil {
		tb.Fatal(err)
	}
	return data
}

func TestStoredModelStillWorks(t *testing.T) {
	for v := 1; v <= version; v++ {
		m, err := Load(storedIn(t, v))
		if err != nil || !slices.Equal(m.Sensors(), pumpSensors) || IsFirstVersion(storedIn(t, v)) != (v == 1) {
			t.Fatalf("version %d: %v", v, err)
		}
		expectHealthy(t, m, pump(2, 500))
		expectFault(t, m, pump(2, 300), pressure, 0.3)
	}
}

func TestDamageIsReported(t *testing.T) {
	data := stored(t)
	for i := range data {
		flipped := slices.Clone(data)
		flipped[i] ^= 2
		_, err := Load(flipped)
		if _, truncated := Load(data[:i]); err == nil || truncated == nil || errors.Is(err, format.ErrVersion) != (i == len(magic)) {
			t.Fatalf("byte %d: %v when it is changed, %v when it is the end", i, err, truncated)
		}
	}
}

// loadAndScore completes the checksum, so that the decoder sees the content.
func loadAndScore(t *testing.T, body []byte) {
	m, err := Load(binary.LittleEndian.AppendUint32(slices.Clip(body), crc32.Checksum(body, castagnoli)))
	if err != nil {
		return
	}
	rows := punch(pump(2, 70), 0.1)
	rows[69][pressure] = 100
	if err := checkResult(m.Score(rows)); err != nil {
		t.Fatal(err)
	}
}

func TestMutatedModelsGiveFiniteScores(t *testing.T) {
	data, r := stored(t), rand.New(rand.NewPCG(1, 1))
	for range 3000 {
		body := slices.Clone(data[:len(data)-crc32.Size])
		for range 1 + r.IntN(3) {
			body[r.IntN(len(body))] = byte(r.Uint32())
		}
		loadAndScore(t, body)
	}
}

func FuzzLoad(f *testing.F) {
	data := stored(f)
	f.Add(data[:len(data)-crc32.Size])
	f.Fuzz(loadAndScore)
}
