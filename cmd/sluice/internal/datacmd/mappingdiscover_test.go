package datacmd

import (
	"testing"
)

func TestBrokerIsNamedWithoutPassword(t *testing.T) {
	for address, want := range map[string]string{
		"mqtt://u:secret@host:1883": "mqtt://u:xxxxx@host:1883",
		"mqtt://u:se#cret@host":     "host", // no URL, as a # ends it
		"mqtt://u:se%cret@host":     "host",
		"mqtt://host:1883":          "mqtt://host:1883",
	} {
		if got := withoutPassword(address); got != want {
			t.Errorf("%s: got %s, want %s", address, got, want)
		}
	}
}
