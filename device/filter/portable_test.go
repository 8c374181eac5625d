package filter

import (
	"reflect"
	"testing"
	"time"
)

func TestPortableRewritesOnlyNewDurationSyntax(t *testing.T) {
	now := time.Now()
	for text, want := range map[string]string{
		`last_seen > -1d12h and first_seen<-0.5d`:    `last_seen > -36h0m0s and first_seen<-12h0m0s`,
		`last_seen > -70000d or last_seen < -0d5us`:  `last_seen > -1680000h0m0s or last_seen < -5us`,
		`last_seen > -7d or last_seen < -90m`:        `last_seen > -7d or last_seen < -90m`,
		`attributes.a = "-1d12h" or last_seen>-1d1h`: `attributes.a = "-1d12h" or last_seen>-25h0m0s`,
	} {
		got := Portable(text)
		before, err := Parse(text, now)
		after, _ := Parse(got, now)
		if err != nil || got != want || !reflect.DeepEqual(before, after) {
			t.Errorf("Portable(%q) = %q (parse error: %v), want the equivalent %q", text, got, err, want)
		}
	}
	for _, invalid := range []string{"", "last_seen > -1d12h and", "last_seen > --1d"} {
		if got := Portable(invalid); got != invalid {
			t.Errorf("Portable(%q) = %q, want it unchanged", invalid, got)
		}
	}
}
