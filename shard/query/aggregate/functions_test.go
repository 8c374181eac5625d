package aggregate

import "testing"

func TestEveryKindHasItsOwnDefinition(t *testing.T) {
	for i, d := range functions {
		if d.name == "" || d.result == nil || (d.title == "") != d.parameterized {
			t.Errorf("kind %d lacks a name, a title or a result", i)
		}
		if f, err := parseFunc(d.name); !d.parameterized && (err != nil || f.kind != kind(i)) {
			t.Errorf("%s is parsed as kind %d (%v), want %d", d.name, f.kind, err, i)
		}
	}
}
