package state

import (
	"sync"
	"testing"
	"time"
)

func TestAMappedCommandIsSentOnceAndEndsAsDelivered(t *testing.T) {
	s := newShard(t)
	for _, id := range []string{"acknowledged", "written", "unmappable", "lost"} {
		s.sends(&Spec{ID: id, Name: "on"}, Created, "d")
	}
	s.sends(&Spec{ID: "other", Name: "reboot"}, Created, "d")
	filters := []string{NamesFilter([]string{"on", "off"})}
	taken := s.takes(Take{Holder: 7, Filters: filters}, "acknowledged", "written", "unmappable", "lost").Commands
	settle := Take{Device: "d", Holder: 7}
	for i, fate := range []Fate{MappedAcknowledged, MappedWritten, Unmappable} {
		settle.Settled = append(settle.Settled, Settled{Seq: taken[i].Seq, Fate: fate})
	}
	s.do(settle.Request())
	s.do(settle.Request())
	if next := s.takes(Take{Holder: 8, Filters: filters, Insist: Doubt{7, taken[3].Seq}}); next.Doubt != (Doubt{}) {
		t.Errorf("a command that is never repeated holds up later ones: %+v", next.Doubt)
	}

	counts, _ := s.Query(new(sync.Mutex), Count("written"))
	open := s.list(new(sync.Mutex), &Selection{Statuses: Open, Limit: 9})
	delivered := s.list(new(sync.Mutex), &Selection{Statuses: 1 << Delivered, Limit: 9})
	if ReadFinal(counts) != 1 || len(open) != 2 || len(delivered) != 2 {
		t.Errorf("got %d final, %d open and %d delivered, want 1, 2 and 2", ReadFinal(counts), len(open), len(delivered))
	}

	s.do(Cancel("d", "acknowledged", true))
	s.at.Now += 2 * time.Hour.Microseconds()
	s.Tick(s.at, 0)
	s.do((&Report{Device: "d", ID: "written", Status: Succeeded}).Request())
	for id, want := range map[string]Status{"acknowledged": Delivered, "written": Delivered, "unmappable": Failed, "lost": TimedOut} {
		if c := s.find("d", id); c.Status != want || !c.Ended() || (c.Acknowledged != 0) != (id == "acknowledged") {
			t.Errorf("%s: got %+v, want it to end as %s", id, c, want)
		}
	}
}
