package filter

import (
	"testing"

	"github.com/sluice-iot/sluice/telemetry"
)

type indexedDevice struct {
	Device
	attributes map[string]string
}

func (indexedDevice) ID() string { return "d1" }

func (d indexedDevice) Attribute(key string) (string, bool) {
	value, ok := d.attributes[key]
	return value, ok
}

func TestIndexAgreesWithItsSelectors(t *testing.T) {
	texts := []string{
		`id = "d1"`, `id in ("d2", "d1")`, `group = "a"`, `group in ("a", "b")`, `group = "a,b"`, `attributes.site = "7"`,
		`attributes.site != "x" and group = "b"`, `attributes.site = 7`, `not group = "a"`, `group = "a" or id = "d1"`,
	}
	var x Index
	var selectors []*Expression
	for i, text := range texts {
		e, err := ParseSelector(text)
		if err != nil {
			t.Fatal(err)
		}
		selectors = append(selectors, e)
		x.Add(i, e)
	}
	if x.Steps() != 6 {
		t.Errorf("a device needs %d steps, want 3 lookups and 3 selectors", x.Steps())
	}
	for _, attributes := range []map[string]string{nil, {"site": "7.0"}, {"site": "7", telemetry.FleetGroup: "a,b"}, {"site": "x", telemetry.FleetGroup: " b"}} {
		d := indexedDevice{attributes: attributes}
		found := map[int]bool{}
		x.Match(d, func(i int) { found[i] = true })
		for i, e := range selectors {
			if found[i] != e.Matches(d) {
				t.Errorf("%s with %v: the index says %t", texts[i], attributes, found[i])
			}
		}
	}
}
