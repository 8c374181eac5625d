package console

import (
	"fmt"
	"testing"

	v1 "github.com/sluice-iot/sluice/api/v1"
)

func TestRatesHaveNoFalsePrecision(t *testing.T) {
	for perHour, want := range map[v1.Float]string{0.9957: "1", 0.04167: "0.042", 9.96: "10", 59.8: "60", 3600.4: "3,600"} {
		row := deviceRow{Device: v1.Device{Health: &v1.Health{Rate: &perHour}}}
		if got := row.PerHour(); got != want {
			t.Errorf("%v is shown as %s, want %s", perHour, got, want)
		}
	}
}

func TestRuleFormNamesTheReceiversThatMatch(t *testing.T) {
	var receivers []v1.Receiver
	for i, match := range []v1.AlertMatcher{
		{},
		{SeverityMin: 75},
		{Kinds: []string{"cluster"}},
		{Rules: []string{"freezer-*"}, Groups: []string{"north"}},
		{Rules: []string{"pump-*"}},
		{Causes: []string{"spike"}},
	} {
		receivers = append(receivers, v1.Receiver{Name: fmt.Sprint("r", i), ReceiverSettings: v1.ReceiverSettings{Match: match}})
	}
	form := formOfRule(&v1.Rule{Name: "freezer-warm"})
	if got, want := fmt.Sprint(form.routes(receivers)), "[{r0 } {r3 group north}]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
