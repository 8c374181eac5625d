package machine

import (
	"testing"
	"time"

	"github.com/sluice-iot/sluice/internal/features/alerts/rules"
)

func TestQuotedLiteralsMatchConvertedReadings(t *testing.T) {
	for condition, values := range map[string]struct{ normal, alerting any }{
		`v != "ON"`:             {true, false},
		`not v like "on"`:       {"on", false},
		`v in ("off", "fault")`: {"running", false},
		`v = "404"`:             {200, 404},
		`v = "230 V"`:           {231, 230},
	} {
		s := newRuleSite(t, rules.Spec{Version: rules.ConvertingVersion, Condition: condition})
		for minute, value := range []any{values.normal, values.normal, values.alerting, values.normal} {
			s.of(s.id).send(s.at(int64(minute), "v", value))
		}
		s.failOver()
		got := s.of(s.id).ruleAlerts()
		if len(got) != 1 || got[0].Opened != epoch2026+2*ruleMinute || got[0].Closed != epoch2026+3*ruleMinute {
			t.Errorf("%s: alerts are %+v, want one from minute 2 to 3", condition, got)
		}
	}
}

func TestEarlierRuleDoesNotActOnAnUnconvertedLiteral(t *testing.T) {
	for _, c := range []struct {
		condition string
		power     bool
		commands  int
	}{
		{`POWER != "ON"`, true, 0},
		{`POWER != "ON"`, false, 1},
		{`POWER != "ON" or t > 90`, true, 1},
	} {
		restart := &rules.Action{Command: "restart", Timeout: time.Hour}
		s := newRuleSite(t, rules.Spec{Version: rules.CurrentVersion, Condition: c.condition, OnOpen: restart})
		s.of(s.id).send(s.at(0, "POWER", c.power, "t", 95))
		s.tick(0, 0)
		if got := s.of(s.id).commandNames(s.id); len(got) != c.commands {
			t.Errorf("%+v: the commands are %q", c, got)
		}
	}
}
