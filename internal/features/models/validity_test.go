package models

import (
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/sluice-iot/sluice/store"
)

const errorCode = -127

func (r *rig) declareErrorCode() {
	if err := r.sensors.Use(map[string]string{"probe": `{"sensor":"*","error_codes":[-127]}`}); err != nil {
		panic(err)
	}
}

func TestErrorCodesGiveTheResultsOfAbsentReadings(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		random := rand.New(rand.NewPCG(rapid.Uint64().Draw(t, "seed"), 0))
		points := recording(random, false)
		for range 40 {
			points[2+random.IntN(len(points)-4)].Value = errorCode
		}
		declared, absent := newRig(), newRig()
		declared.declareErrorCode()
		declared.play(random, points)
		absent.play(random, slices.DeleteFunc(points, func(p store.Point) bool { return p.Value == errorCode }))
		if got, want := declared.outputs("m.score"), absent.outputs("m.score"); len(want) < 60 || !reflect.DeepEqual(got, want) {
			t.Fatalf("the scores are\n%v, want\n%v", got, want)
		}
	})
}

func TestNewDeclarationRemovesErrorCodesFromCachedWindows(t *testing.T) {
	points := recording(rand.New(rand.NewPCG(1, 0)), false)[:30]
	points[26].Value = errorCode
	early, late := newRig(), newRig()
	early.declareErrorCode()
	for _, r := range []*rig{early, late} {
		r.store(points[:28]...)
		r.page(100)
		r.declareErrorCode()
		r.store(points[28:]...)
		r.page(100)
	}
	if got, want := late.outputs("m.score")[minute(14)], early.outputs("m.score")[minute(14)]; len(want) != 1 || !slices.Equal(got, want) {
		t.Errorf("the score is %v, want %v", got, want)
	}
}
