package mapping

import (
	"strings"
	"testing"
)

func TestMistakesAreNamedWithTheirLine(t *testing.T) {
	for _, c := range []struct{ text, want string }{
		{"", "no rules found"},
		{"# nothing\n", "no rules found"},
		{"rules: []\n", "line 1: no rules found"},
		{"rule:\n  - topic: a/{device}\n", "line 1: unknown key rule, did you mean rules?"},
		{"rules:\n  - topic: a/{device}\n    paylod: json\n", "line 3: unknown key paylod, did you mean payload?"},
		{"rules:\n  - topic: a/{device}\n    values:\n      t: {path: x, uint: K}\n", "line 4: unknown key uint, did you mean unit?"},
		{"rules:\n  - payload: json\n    device: x\n", "line 2: a rule has no topic"},
		{"rules:\n  - topic: a/b\n", "line 2: the rule has no device"},
		{"rules:\n  - topic: a/{device}\n    payload: number\n", "line 2: the rule has no sensor name"},
		{"rules:\n  - topic: a/{device}\n    payload: xml\n", "line 3: payload: unknown format xml: use json, number, text, "},
		{"rules:\n  - topic: a/{device}\n    device: {device}\n", "line 3: put quotes around a string that begins with {"},
		{"rules:\n  - topic: {device}/a\n", "a string that begins with { needs quotes"},
		{"rules:\n  - topic: a/{device}\n    device: \"{devcie}\"\n", "line 3: {devcie} is not defined in the topic"},
		{"rules:\n  - topic: a/{device}\n    time_zone: CEST\n", "line 3: time_zone: unknown zone CEST"},
		{"rules:\n  - topic: a/{device}\n    time:\n", "line 3: time has no value"},
		{"rules:\n  - topic: a/#/{device}\n", "# must be last"},
		{"rules:\n  - topic: a/{device}/{device}\n", "duplicate placeholder {device}"},
		{"rules:\n  - topic: gateways/{device}/telemetry\n", "needs no rule"},
		{"rules:\n  - topic: $SYS/{device}\n", "cannot publish"},
		{"rules:\n  - topic: a/{device}\n    values: {t: {path: x, words: {open: wide}}}\n", "line 3: words: wide is not a number"},
		{"rules:\n  - topic: a/{device}\n  - topic: a/{other}\n    device: x\n", "line 3: topic a/{other}: the rule in line 2 of x matches the same topics"},
		{"rules:\n  - topic: a/{device}\n---\nrules: []\n", "multiple YAML documents"},
		{strings.Repeat("[", 1<<20), "nested more than 100 levels deep"}, // in no time: the parser would take hours
		{strings.Repeat("- ", 1<<19), "nested more than 100 levels deep"},
	} {
		err := Check(map[string]string{"x": c.text})
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%.200s\ngot  %v\nwant %s", c.text, err, c.want)
		}
	}
}

func TestAllMistakesAreReportedAtOnce(t *testing.T) {
	err := Check(map[string]string{"x": "rules:\n  - topic: a\n    foo: 1\n  - topic: b/{device}\n    payload: xml\n"})
	if err == nil || strings.Count(err.Error(), "line ") != 3 {
		t.Errorf("got %v", err)
	}
}
