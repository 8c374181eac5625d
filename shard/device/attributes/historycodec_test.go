package attributes

import (
	"bytes"
	"math/rand/v2"
	"testing"
)

func TestExtendEqualsInsertingIntoTheTimeline(t *testing.T) {
	rnd, extended := rand.New(rand.NewPCG(1, 2)), 0
	values := []string{"a", "b", "c", ""}
	line := timeline{name: "site", origin: originSame, runs: []run{{value: "a"}, {from: 1, last: 1, value: "b"}}}
	for now := int64(10); line.bytes() < historyBytesMax; now += 10 {
		line.final().bounded = rnd.IntN(4) == 0
		h := history{timelines: []timeline{line}, forgotten: 5}
		got, time := h.pack(), now-rnd.Int64N(15)
		old, a := attribute{time: now - rnd.Int64N(20)}, attribute{value: values[rnd.IntN(len(values))]}
		if got.extend("other", &a, &old, time, historyBytesMax) || got.extend("site", &a, &old, time, got.bytes()) {
			t.Fatal("extended another timeline, or beyond the limit")
		}
		line.final().last = max(line.final().last, min(old.time, time))
		line.insert(time, a.value)
		line.end(now, a.value)
		if !got.extend("site", &a, &old, time, historyBytesMax) {
			continue
		}
		extended++
		h.timelines[0] = line
		if !bytes.Equal(got, h.pack()) || a.since != line.final().from || a.origin != line.origin {
			t.Fatalf("%+v at %d gives %+v, want %+v", a, time, got.unpack(), h)
		}
	}
	if extended < 50 {
		t.Errorf("extended %d times, want at least 50", extended)
	}
}
