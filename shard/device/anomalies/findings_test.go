package anomalies

import (
	"encoding/json"
	"math"
	"slices"
	"sync"
	"testing"

	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/telemetry"
)

func found(device string, opened int64, severity float64, closed bool) telemetry.Anomaly {
	a := telemetry.Anomaly{ID: telemetry.FindingID("a-watch", device, "", opened), Device: device, Opened: opened, Severity: severity, Value: math.NaN()}
	if closed {
		a.Closed = opened + 1
	}
	return a
}

func (s *site) posts(want Outcome, list ...telemetry.Anomaly) {
	s.t.Helper()
	for i, got := range []byte(s.do(Post(list))) {
		if Outcome(got) != want {
			s.t.Fatalf("finding %d of %d has outcome %d, want %d", i, len(list), got, want)
		}
	}
}

// listed asks as another node does.
func (s *site) listed(source string) (list []telemetry.Anomaly) {
	s.t.Helper()
	request, _ := json.Marshal(Filter{Source: source, To: math.MaxInt64, Limit: math.MaxInt})
	response, err := s.Query(&sync.Mutex{}, request)
	if err == nil {
		err = json.Unmarshal(response, &list)
	}
	if err != nil {
		s.t.Fatal(err)
	}
	return list
}

func TestAFindingOpensAndEndsOnceInWhateverOrderItIsRepeated(t *testing.T) {
	s := newSite(t, 0)
	s.add("m", 1)
	const d = "m-0-0"
	s.posts(FindingUnknown, found("other", epoch, 50, false))
	s.posts(FindingOpened, found(d, epoch, 50, false))
	s.restart()
	s.posts(FindingRepeated, found(d, epoch, 50, false), found(d, epoch, 40, false))
	s.posts(FindingChanged, found(d, epoch, 70, false))
	if open := s.Open(0); len(open) != 1 || open[0].Severity != 70 || s.CountOpen() != 1 {
		t.Errorf("open are %+v", open)
	}
	s.posts(FindingClosed, found(d, epoch, 10, true))
	s.restart()
	s.posts(FindingRepeated, found(d, epoch, 99, false), found(d, epoch, 10, true))
	if list := s.listed(""); len(list) != 1 || list[0].Severity != 70 || list[0].Closed == 0 || !math.IsNaN(list[0].Value) || len(s.Open(0)) > 0 || len(s.told) != 3 {
		t.Errorf("listed %+v, told %q", list, s.told)
	}
}

func TestFindingsFollowTheirDevice(t *testing.T) {
	s := newSite(t, 0)
	s.add("m", 2)
	const d, other = "m-0-0", "m-0-1"
	s.posts(FindingOpened, found(d, 1, 50, false), found(d, 2, 50, false), found(other, 3, 50, false))
	s.do(Maintain(d, s.now+second))
	s.posts(FindingSuppressed, found(d, 4, 50, false))
	s.posts(FindingClosed, found(d, 1, 50, true)) // what is open can end
	s.Mute(s.at(), 0)
	if len(s.Open(0)) != 0 || s.CountOpen() != 1 {
		t.Errorf("out of service, it has %+v open", s.Open(0))
	}
	moved := newSite(t, 1)
	moved.takeNamed(&s.alerts, &device.Move{Has: func(id string) bool { return id == other }, Index: 7})
	if open := moved.alerts.openNamed(other); len(moved.All()) != 1 || len(open) != 1 || open[0].changed != 7 {
		t.Errorf("moved: %+v", moved.All())
	}
	s.Forget(s.at(), other, true)
	if list := s.listed(""); len(list) != 2 || s.CountOpen() != 0 {
		t.Errorf("after a deletion: %+v", list)
	}
}

func TestAFloodOfFindingsIsBoundedAndPushesNothingElseOut(t *testing.T) {
	s := newSite(t, 0)
	s.add("m", 1)
	s.read(0, 3000)
	s.pass(11)
	flood := func(want Outcome, from, n int, closed bool) {
		t.Helper()
		var list []telemetry.Anomaly
		for i := range n {
			list = append(list, found("m-0-0", int64(from+i), 50, closed))
		}
		s.posts(want, list...)
	}
	const rest = FindingsMax - FindingsOpenMax
	flood(FindingOpened, 1, FindingsOpenMax, false)
	flood(FindingTooMany, 10_000, 1, false)
	flood(FindingOpened, 10_000, rest, true)
	flood(FindingUnstored, 20_000, 1, true)
	if n := len(s.Changes()); n != FindingsMax+1 {
		t.Errorf("%d wait for the store", n)
	}
	s.Flushed(s.index)
	flood(FindingOpened, 20_000, rest, true)
	s.restart()
	flood(FindingTooOld, 10_000, rest, true)
	flood(FindingClosed, 1, 1, true) // older still, but it is listed
	own := func(e Event) bool { return e.Anomaly.Source() == "" }
	if len(s.listed("a-watch")) != FindingsMax || len(s.listed(telemetry.OwnSource)) != 1 || len(s.outbox) != outboxMax || !slices.ContainsFunc(s.outbox, own) {
		t.Errorf("%d findings, %d own anomalies, %d events", len(s.listed("a-watch")), len(s.listed(telemetry.OwnSource)), len(s.outbox))
	}
}
