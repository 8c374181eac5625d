package datacmd

import (
	"strings"
	"testing"

	"github.com/sluice-iot/sluice/telemetry/mapping"
)

func TestMappingTestWarnsOfHexadecimalValues(t *testing.T) {
	m := mapping.New(nil)
	if err := m.Set(map[string]string{"m": `rules: [{topic: "iolink/{device}", values: {distance: data}}]`}); err != nil {
		t.Fatal(err)
	}
	for values, want := range map[string]bool{"1299 129A": true, "1299 1300": false, "1299 unknown": false, "1299 bad": false, "129A 129B": false} {
		h := newHexWatch()
		for value := range strings.FieldsSeq(values) {
			h.add(m.Explain(mapping.Message{Topic: "iolink/m1", Payload: []byte(`{"data":"` + value + `"}`)}).Messages)
		}
		var out strings.Builder
		h.warn(&out)
		if got := strings.Contains(out.String(), "hexadecimal"); got != want {
			t.Errorf("%s: got %q", values, out.String())
		}
	}
}
