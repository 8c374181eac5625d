package mapping

import (
	"strings"
	"testing"
)

func TestDroppedFindsTopicsThatAreNoLongerStored(t *testing.T) {
	before := map[string]string{"m": "rules: [{topic: 'a/{device}/#'}]"}
	for rules, want := range map[string]string{
		"{topic: '+/{device}/#'}":                                     "",
		"{topic: 'b/{device}/#'}":                                     "a/{device}/#",
		"{topic: 'a/{device}/+'}":                                     "a/{device}/#",
		"{topic: 'a/pump-{device}/#'}":                                "a/{device}/#",
		"{topic: 'a/{device}/#'}, {topic: 'a/+/debug', ignore: true}": "a/+/debug",
	} {
		after := map[string]string{"m": "rules: [" + rules + "]"}
		if got := strings.Join(Dropped(before, after)["m"], " "); got != want || Check(after) != nil {
			t.Errorf("%s drops %q, want %q: %v", rules, got, want, Check(after))
		}
	}
}
