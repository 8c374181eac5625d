package state

import (
	"strings"
	"testing"
)

func TestHoldWithholdsOnlyEarlierWrites(t *testing.T) {
	for name, delay := range map[string]int64{
		"in the same second":       second / 10,
		"later":                    5 * second,
		"on a leader that is slow": -3 * second,
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, "")
			r.ask(Update, `{"state":{"desired":{"mode":"old"}}}`)
			since := r.at.Now + 4*second + second/2
			r.at.Now = since - 1
			r.ask(Update, `{"state":{"desired":{"valve":"old"}}}`)

			r.state.WithheldBefore = func() int64 { return since }
			r.at.Now = since + delay
			published := r.ask(Update, `{"state":{"desired":{"rpm":"new"}}}`)
			if !strings.HasPrefix(published, "update/delta") || strings.Contains(published, `"old"`) {
				t.Errorf("want a delta with only the new value, got:\n%s", published)
			}
			if got := r.ask(Get, ""); !strings.Contains(got, `"new"`) || strings.Contains(got, `"old"`) {
				t.Errorf("want only the new value, got:\n%s", got)
			}
		})
	}
}
