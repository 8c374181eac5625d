package zhint

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/klauspost/compress/zstd"
)

func roundTrip(t *testing.T, e *Encoder, src []byte, hints Hints) (size int) {
	t.Helper()
	d, err := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1))
	if err != nil {
		t.Fatal(err)
	}
	defer d.Close()
	frame := e.Append([]byte("x"), src, hints)[1:]
	if got, err := d.DecodeAll(frame, nil); err != nil || !bytes.Equal(got, src) {
		t.Fatalf("%d bytes with %d hints decode to %d other bytes: %v", len(src), len(hints), len(got), err)
	}
	return len(frame)
}

// repetitive makes literals and matches of all magnitudes, and hints of which some are wrong.
func repetitive(seed uint64) (src []byte, hints Hints) {
	rng := rand.New(rand.NewPCG(seed, 1))
	upTo := func(bits int) int { return rng.IntN(1 << rng.IntN(bits+1)) }
	literalBits, matchBits, alphabet := 1+rng.IntN(18), rng.IntN(19), 1+upTo(10)
	for size, distance := rng.IntN(1<<(seed%20)), 1; len(src) < size; {
		for range upTo(literalBits) {
			src = append(src, byte(rng.IntN(alphabet)))
		}
		if rng.IntN(2) == 0 {
			distance = 1 + upTo(18)
		}
		if hints.Add(len(src), distance); rng.IntN(20) == 0 {
			hints.Add(len(src)-upTo(4), upTo(22)-2)
		}
		for n := upTo(matchBits); n > 0 && distance <= len(src); n-- {
			src = append(src, src[len(src)-distance])
		}
	}
	return src, hints
}

func FuzzFramesDecodeWhateverTheHints(f *testing.F) {
	for seed := range uint64(200) {
		f.Add(seed)
	}
	var e Encoder
	f.Fuzz(func(t *testing.T, seed uint64) {
		src, hints := repetitive(seed)
		roundTrip(t, &e, src, hints)
	})
}

func TestABlockOfShortestMatchesDecodes(t *testing.T) {
	src := bytes.Repeat([]byte("aaaabbbbbbbbaaaa"), 20_000)
	var hints Hints
	for at := 0; at < len(src); at += 16 {
		hints = append(hints, Hint{at, 4}, Hint{at + 4, 12}, Hint{at + 8, 4}, Hint{at + 12, 12})
	}
	roundTrip(t, new(Encoder), src, hints)
}

func TestHintsRemoveRepetitions(t *testing.T) {
	const records, length = 10_000, len(`{"device_id":"sensor-00000"},`)
	var src []byte
	for i := range records {
		src = fmt.Appendf(src, `{"device_id":"sensor-%05d"},`, i)
	}
	if size := roundTrip(t, new(Encoder), src, Hints{{0, length}}); size > records {
		t.Errorf("%d records take %d bytes, want at most one each", records, size)
	}
}
