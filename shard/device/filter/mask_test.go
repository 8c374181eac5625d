package filter

import (
	"strings"
	"testing"
	"time"
)

func TestMaskRemovesTheTextsOfOtherDevices(t *testing.T) {
	own := func(selector string) bool {
		if _, err := ParseSelector(selector); err != nil {
			t.Errorf("%s: %v", selector, err)
		}
		return strings.Contains(selector, "north")
	}
	for _, c := range []struct {
		text, want string
		needs      bool
	}{
		{`group = "north"`, `group = "north"`, false},
		{`group in ("north", "south") and anomaly`, `group in ("north", "hidden") and anomaly`, false},
		{`attributes."a \"b" = "so\"uth" and last_seen > -1h`, `attributes."a \"b" = "hidden" and last_seen > -1h`, true},
		{`id like "south-*" or id = "x"`, `id like "hidden" or id = "hidden"`, true},
		{`group != "south" and state = "active" and attributes.v > "2"`, `group != "hidden" and state = "active" and attributes.v > "2"`, false},
		{`not fleet.site = "south"`, `not fleet.site = "hidden"`, false},
	} {
		got, _, err := Mask(c.text, own)
		if err != nil || got != c.want {
			t.Fatalf("%s: got %s (%v), want %s", c.text, got, err, c.want)
		}
		if e, err := Parse(got, time.Now()); err != nil || e.NeedsMasked() != c.needs {
			t.Errorf("%s: NeedsMasked is not %v (%v)", got, c.needs, err)
		}
	}
}
