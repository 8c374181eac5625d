package query

import (
	"math/rand/v2"
	"testing"

	"github.com/sluice-iot/sluice/internal/httpapi"
	"github.com/sluice-iot/sluice/shard/device/sensor"
	"github.com/sluice-iot/sluice/store"
)

// The checksum of a cursor is no secret: whatever state it brings is refused, or can be stepped.
func TestAnyStateInACursorIsRefusedOrWorks(t *testing.T) {
	q, r, random := &store.Query{Device: "d", Sensor: "s"}, newRerun(1, 1), rand.New(rand.NewPCG(1, 2))
	for i := range 500 {
		r.step(&store.Point{Time: int64(i) * 60e6, Value: random.NormFloat64()}, &sensor.Declaration{})
	}
	good, err := httpapi.DecodeCursor(cursorExpected, rerunScope(q), r.cursor(q))
	if err != nil {
		t.Fatal(err)
	}
	accepted := 0
	for range 5000 {
		b := append([]byte(nil), good[:len(good)-random.IntN(2)*random.IntN(len(good))]...)
		for range 1 + random.IntN(3) {
			b[random.IntN(len(b))] = byte(random.Uint32())
		}
		if r, err := decodeRerun(q, httpapi.EncodeCursor(cursorExpected, rerunScope(q), b)); err == nil {
			accepted++
			for i := range 20 {
				r.step(&store.Point{Time: int64(500+20*i) * 60e6, Value: random.NormFloat64()}, &sensor.Declaration{})
			}
		}
	}
	if accepted == 0 || accepted > 2500 {
		t.Errorf("%d of 5000 are accepted", accepted)
	}
}
