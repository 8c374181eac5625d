package tier

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"github.com/sluice-iot/sluice/internal/lib/wire"
)

func TestSpansCoverEveryReadingAndStayFew(t *testing.T) {
	const start = 20_000 * Day
	rng := rand.New(rand.NewPCG(1, 1))
	b, times := NewSpanBuilder(start, start+Day), map[string][]int64{}
	for d := range 5000 {
		id := fmt.Sprint("d", d)
		for range 3 {
			at := start + (rng.Int64N(2*start)-start)>>rng.IntN(30)
			times[id] = append(times[id], at)
			b.Add(id, at)
		}
	}
	o := Object{FirstDevice: "d", LastDevice: "e", Spans: b.Spans()}
	if len(o.Spans) > 50 {
		t.Errorf("%d spans", len(o.Spans))
	}
	for id, list := range times {
		for _, at := range list {
			if first, last, ok := o.Times([]string{id}, at, at+1); !ok || at < first || at > last {
				t.Fatalf("%s at %d: got %d to %d, %t", id, at, first, last, ok)
			}
		}
	}
}

func FuzzChangesKeepTheCatalogValid(f *testing.F) {
	first := &Object{Folder: "a", To: 5, Rows: 3, Spans: []Span{{-1, 2, []uint32{7}}}}
	base := &Catalog{Progress: Progress{End: 9}, Objects: []*Object{first}}
	for _, c := range []Change{
		{Owner: &Owner{"a", []uint64{1}}}, {Discard: []string{first.Key()}}, {Base: 1},
		{Put: []*Object{{Folder: "b", To: 5}}}, {Put: []*Object{{From: 3, To: 8}}}, {Put: []*Object{{From: 5, To: 8}}},
	} {
		c.End = 9
		f.Add(c.Append(nil))
	}
	before := base.Append(nil)
	f.Fuzz(func(t *testing.T, data []byte) {
		ReadCatalog(wire.NewReader(data))
		c, err := base.ApplyEncoded(data)
		if !bytes.Equal(before, base.Append(nil)) {
			t.Fatal("the original has changed")
		}
		if err != nil {
			return
		}
		for i, o := range c.Objects {
			if i > 0 && o.From < c.Objects[i-1].To || slices.Contains(c.Garbage, o.Key()) {
				t.Errorf("%s overlaps another object, or is garbage", o.Key())
			}
		}
		if again := ReadCatalog(wire.NewReader(c.Append(nil))); len(c.Objects) > 0 && !reflect.DeepEqual(c, again) {
			t.Errorf("%+v was read as %+v", c, again)
		}
	})
}

func TestSpansSeparateWrongClocks(t *testing.T) {
	const start = 20_000 * Day
	rng := rand.New(rand.NewPCG(2, 2))
	build := func(withRandom bool) []Span {
		b := NewSpanBuilder(start, start+Day)
		b.Add("healthy", start)
		b.Add("two-months", start+70*Day)
		b.Add("one-year", start+400*Day)
		b.Add("unset", start-9000*Day)
		for d := range 100 {
			b.Add(fmt.Sprint("backlog-", d), start-3*Day)
		}
		for i := 0; withRandom && i < 20_000; i++ {
			b.Add("random", rng.Int64N(2*start))
		}
		return b.Spans()
	}
	for _, day := range []int64{-5000, -10, 5, 200, 500} {
		from := start + day*Day
		if _, _, ok := TimesIn(build(false), nil, from, from+Day); ok {
			t.Errorf("a query of the fleet for day %d needs the file", day)
		}
		if _, _, ok := TimesIn(build(true), []string{"healthy"}, from, from+Day); ok {
			t.Errorf("a query of a healthy device for day %d needs the file", day)
		}
	}
}
