package anomalies

import (
	"fmt"
	"testing"

	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/telemetry"
)

func typedSite(t *testing.T, devices int) *site {
	s := newSite(t, 0)
	s.Raise(device.At{Level: feature.Alerting})
	s.add("m", devices)
	return s
}

// flap opens and closes alerts until one is refused, and returns their number.
func (s *site) flap(id, rule string, severity float64) (n int) {
	for at := s.at(); ; n++ {
		alert, ok := s.OpenRuleAlert(at, telemetry.Anomaly{Device: id, Opened: s.now, Severity: severity, Cause: RulePrefix + rule}, true)
		if !ok {
			return n
		}
		s.CloseRuleAlert(at, alert, s.now)
		s.TakeEvents()
	}
}

func TestLimitsApplyPerDeviceAndThenBySeverity(t *testing.T) {
	s := typedSite(t, 0)
	room := func(id, rule string, severity float64, want Room) {
		t.Helper()
		if got := s.RoomFor(id, rule, severity); got != want {
			t.Fatalf("room for rule %s of %s at severity %v is %d, want %d", rule, id, severity, got, want)
		}
	}
	if n := s.flap("flapper", "door", 90); n != deviceAlertsMax {
		t.Errorf("one device got %d alerts, want %d", n, deviceAlertsMax)
	}
	s.restart()
	room("flapper", "door", 90, DeviceFull)
	room("flapper", "warm", 10, HasRoom)
	flappers := 0
	for s.flap(fmt.Sprint("d", flappers), "door", 30) > 0 {
		flappers++
	}
	if flappers < RuleAlertsMax/4 {
		t.Errorf("%d flapping devices filled the shard", flappers)
	}
	room("other", "door", 30, ShardFull)
	room("other", "door", warningSeverity, HasRoom)
	for s.flap(fmt.Sprint("d", flappers), "door", warningSeverity) > 0 {
		flappers++
	}
	room("other", "door", criticalSeverity, HasRoom)
	s.add("m", 1)
	s.posts(FindingOpened, found("m-0-0", epoch, 10, false))
	s.Flushed(s.index)
	room("flapper", "door", 30, HasRoom)
	if n := len(s.All()); n != FindingsMax+1 {
		t.Errorf("%d alerts are listed after the flush, want %d", n, FindingsMax+1)
	}
}

func TestEveryDeviceOfAModelKeepsItsOwnAlert(t *testing.T) {
	const devices = alertsMax + 500
	s := typedSite(t, devices)
	s.read(0, 3000)
	s.Flushed(s.index)
	s.restart()
	list := s.listed("")
	if len(list) != devices || s.CountOpen() != devices || len(s.told) != devices {
		t.Fatalf("%d alerts are listed, %d open and %d announced, want %d", len(list), s.CountOpen(), len(s.told), devices)
	}
	if model, _ := list[0].Attributes.Value(modelKey); list[0].Kind != telemetry.AlertDetector || model != "m" {
		t.Errorf("got %+v, want a detector's alert with the attribute model", list[0])
	}
}

func TestAFloodOfFindingsDoesNotRefuseTheBacklogOfAnotherDevice(t *testing.T) {
	s := typedSite(t, 2)
	for i := range int64(FindingsMax + 1) {
		s.posts(FindingOpened, found("m-0-0", epoch+i, 50, true))
	}
	s.Flushed(s.index)
	s.restart()
	s.posts(FindingTooOld, found("m-0-0", epoch, 50, true))
	s.posts(FindingOpened, found("m-0-1", epoch-second, 50, true))
}

func TestAlertsOfEarlierLevelsBecomeTyped(t *testing.T) {
	s := newSite(t, 0)
	s.add("m", 1)
	id, _ := s.OpenRuleAlert(s.at(), telemetry.Anomaly{Device: "m-0-0", Opened: epoch, Cause: RulePrefix + "warm", Shares: "t is 3"}, false)
	s.do(Acknowledge(id.ID, "operator"))
	s.Raise(device.At{Level: feature.Alerting})
	s.restart()
	s.CloseRuleAlert(s.at(), id, epoch+1)
	a := s.Changes()[0]
	if a.Kind != telemetry.AlertRule || a.Rule != "warm" || a.Detail != "t is 3" || a.Shares != "" || a.AckedBy != "operator" || a.Closed == 0 {
		t.Errorf("got %+v", a)
	}
}
