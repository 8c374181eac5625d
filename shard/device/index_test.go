package device

import (
	"fmt"
	"testing"

	"pgregory.net/rapid"
)

// The index finds what a map finds, also among hashes that are equal or follow each other.
func TestIndexFindsWhatAMapDoes(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var devices Column[Device]
		x, want := newIndex(&devices), map[string]uint32{}
		hash := x.hash
		if rapid.Bool().Draw(t, "crowded") {
			hash = func(id string) uint32 { return uint32(len(id)) }
		}
		for _, id := range rapid.SliceOfN(rapid.StringMatching(`[a-c]{0,6}`), 0, 300).Draw(t, "ids") {
			dev, ok := x.findHashed(id, hash(id))
			if known, is := want[id]; ok != is || ok && dev != known {
				t.Fatalf("%q is device %d, %v; want %d, %v", id, dev, ok, known, is)
			}
			if !ok {
				dev = devices.Add()
				devices.At(dev).ID = id
				x.add(dev, hash(id))
				want[id] = dev
			} else if len(id)%2 == 0 {
				x.remove(dev, hash(id))
				delete(want, id)
			}
		}
		for id, dev := range want {
			if have, ok := x.findHashed(id, hash(id)); !ok || have != dev {
				t.Fatalf("%q is device %d, %v; want %d", id, have, ok, dev)
			}
		}
	})
}

// Devices whose ids follow each other, as most do, do not crowd the index.
func TestIndexSpreadsDevices(t *testing.T) {
	var devices Column[Device]
	x := newIndex(&devices)
	for i := range 10_000 {
		id := fmt.Sprintf("sensor-%06d", i)
		dev := devices.Add()
		devices.At(dev).ID = id
		x.add(dev, x.hash(id))
	}
	longest, run := 0, 0
	for _, s := range x.slots {
		if run++; s.device == 0 {
			run = 0
		}
		longest = max(longest, run)
	}
	if longest > 200 {
		t.Errorf("a search may take %d steps", longest)
	}
}

func TestProbablyFindsADeviceWhoseSlotWasTaken(t *testing.T) {
	g := NewRegistry()
	g.AddHashed("a", slotsMin-1, 1)
	want := g.AddHashed("b", 2*slotsMin-1, 1)
	if got, absent := g.Probably(2*slotsMin-1), g.Probably(3*slotsMin-1); got != want || absent != None {
		t.Errorf("got devices %d and %d, want %d and none", got, absent, want)
	}
}
