package queue

import (
	"strings"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/telemetry"
)

func TestLostValueIsAProblemForAnHour(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		results := make(chan telemetry.Result, 1)
		p := &telemetry.Publish{Device: "gate", Payload: []byte(`{"temp":1,"metadata":{"firmware":"2.1"}}`)}
		s.Publish(t.Context(), p, func(r telemetry.Result) { results <- r })
		if r := <-results; r.Applied != 1 || !strings.Contains(r.Note, `"temp"`) {
			t.Errorf("the publisher gets %+v", r)
		}
		if problems := s.status().Problems; len(problems) != 1 || !strings.Contains(problems[0], "device gate") {
			t.Errorf("problems: %q", problems)
		}
		time.Sleep(lossLifetime + time.Second) // of simulated time
		if problems := s.status().Problems; len(problems) > 0 {
			t.Errorf("problems after an hour: %q", problems)
		}
	})
}
