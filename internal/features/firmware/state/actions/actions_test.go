package actions

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"

	"github.com/sluice-iot/sluice/shard/device"
)

func TestALateCloseLeavesTheNextActionOpen(t *testing.T) {
	s := New()
	for _, step := range []struct {
		request []byte
		want    Controller
	}{
		{Described("d"), Controller{"d", "", 0, true}},
		{Open("d", "fw", 1), Controller{"d", "fw", 1, true}},
		{Close("d", "fw", 1), Controller{"d", "", 0, false}},
		{Open("d", "fw", 2), Controller{"d", "fw", 2, false}},
		{Close("d", "fw", 1), Controller{"d", "fw", 2, false}},
	} {
		s.Apply(device.At{}, step.request[3:])
		answer, _ := s.Query(&sync.Mutex{}, []byte("d"))
		if got, err := Read(answer); got != step.want || err != nil {
			t.Errorf("after %q: %+v, %v; want %+v", step.request, got, err, step.want)
		}
	}
	if s.Forget(device.At{}, "d", false); !s.Empty() {
		t.Error("a deleted device is remembered")
	}
}

func TestWhateverWasAppliedComesThroughASnapshot(t *testing.T) {
	rng, s := rand.New(rand.NewPCG(1, 1)), New()
	for i := range 3000 {
		request := Open(fmt.Sprint("d", i), "fw", i)[3:]
		request[rng.IntN(len(request))] ^= byte(rng.IntN(2) * rng.IntN(256))
		s.Apply(device.At{}, request)
	}
	v, _ := s.View(nil, 0)
	want := s.all.Clone()
	s.Apply(device.At{}, Described("later")[3:])
	var b bytes.Buffer
	again := New()
	if err := v.Write(device.Writer{W: &b}); err != nil || again.Restore(1, device.Reader{R: &b}) != nil || again.all.Len() != want.Len() || want.Len() < 1000 {
		t.Fatalf("%d of %d, %v", again.all.Len(), want.Len(), err)
	}
	want.Ascend(func(c Controller) bool {
		if got := again.get(c.Device); got != c {
			t.Errorf("%+v, want %+v", got, c)
		}
		return true
	})
}
