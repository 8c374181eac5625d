package policy

import (
	"testing"

	"github.com/sluice-iot/sluice/internal/auth"
)

func TestChangeFindsLostPermissions(t *testing.T) {
	const meters = `{allow: [publish], topics: "meters/${device}/#"}`
	who := &Subject{Client: auth.Client{Identity: "m1", Device: "m1", ID: "m1"}}
	for rules, want := range map[string]string{
		meters + `, {allow: [subscribe], topics: news}`:               "",
		`{allow: [publish], topics: "meters/#"}`:                      "",
		`{allow: [publish], topics: "meters/${device}/+"}`:            "publish meters/m1/#",
		meters + `, {deny: [publish], topics: "meters/+/debug"}`:      "publish meters/m1/debug",
		meters + `, {deny: [publish], topics: "devices/+/telemetry"}`: "publish devices/m1/telemetry",
		meters + `, {deny: [publish], topics: "other/#"}`:             "",
		meters + `, {deny: [connect], clients: "m*"}`:                 "connect",
	} {
		after := map[string]string{"p": "rules: [" + rules + "]"}
		c := Compare(Own, map[string]string{"p": "rules: [" + meters + "]"}, after)
		if got := c.Lost(who, who, nil); got != want || want != "" && !c.Narrows() || Check(after, "p") != nil {
			t.Errorf("%s: lost %q, want %q: %v", rules, got, want, Check(after, "p"))
		}
	}
}
