package queue

import (
	"archive/zip"
	"os"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/internal/protocol/edgeproto"
)

// The fixture is a gateway without a clock after a power cut, and must never be regenerated. Messages 0 to 9 were
// acknowledged by the cluster. The next 2,020 are in the live lane, the backlog and the journal, and their times need a
// repair. An alert and a forwarded publish wait too.
func TestVersion1IsReadable(t *testing.T) {
	const received = 1766624442_000_000
	withSite(t, func(t *testing.T, s *site) {
		backlog := s.status().Backlog
		s.drain()
		if backlog != 2020 || len(s.order) != 2022 || len(s.packets) != 2 || len(s.status().Losses) > 0 {
			t.Fatalf("backlog %d, %d messages and events sent, status %+v", backlog, len(s.order), s.status())
		}
		if s.packets[0].Topic != edgeproto.TopicAlert || string(s.packets[1].Payload) != "text" {
			t.Errorf("events: %+v, %+v", s.packets[0], s.packets[1])
		}
		for n := 10; n < 2030; n++ {
			if m := s.rows[n]; m.Nulls != uint32(n+1) || m.Time/1e6 != received/1e6 || m.ClockUnset {
				t.Fatalf("message %d: %+v", n, m)
			}
		}
	}, fixture("testdata/version1.zip"))
}

// The fixture must never be regenerated. Messages 0 to 9 are delivered and kept, and 10 to 29 wait as a refill. The
// journal has the two pulses of leaveExchanges.
func TestRefillAndExchangesAreReadable(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		s.deliver(2, 0)
		if len(s.order) != 20 || s.order[0] != 10 || !s.rows[29].Refill {
			t.Errorf("the refill sent %v, ending with %+v", s.order, s.rows[29])
		}
		if s.meet("restored", nil); s.status().Backlog != 32 || len(s.status().Losses) > 0 {
			t.Errorf("status after another rollback: %+v", s.status())
		}
		s.checkExchanges()
	}, keepAnHour, fixture("testdata/version1-refill.zip"))
}

func fixture(path string) func(*site) {
	return func(s *site) {
		time.Sleep(24 * time.Hour)
		archive, err := zip.OpenReader(path)
		s.must(err)
		defer archive.Close()
		s.fs = nil
		s.must(os.CopyFS(s.dir, archive))
	}
}
