package apitest

import (
	"reflect"
	"testing"
)

// TestEverythingHasAllParts: the routes of a part that is missing would be in no test.
func TestEverythingHasAllParts(t *testing.T) {
	c, err := New()
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	parts := reflect.ValueOf(c.Everything())
	for i := range parts.NumField() {
		switch name := parts.Type().Field(i).Name; name {
		case "Buckets", "Exports", "Guard", "Audit", "Gatherer", "Probes", "Pause", "Downloads", "PromQL", "TagTracker", "Sensors", "Memberships": // bring no routes
		default:
			if parts.Field(i).IsNil() {
				t.Errorf("it has no %s", name)
			}
		}
	}
}
