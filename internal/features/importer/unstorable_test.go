package importer

import (
	"testing"

	"github.com/sluice-iot/sluice/internal/features/importer/datafile"
)

func TestATextWithAZeroByteIsReported(t *testing.T) {
	for text, want := range map[string]int{`"heat\u0000"`: 1, `"heat\\u0000"`: 0, `"heat"`: 0, `21.5`: 0} {
		row := datafile.Row{Values: []datafile.Value{{Text: []byte(text)}}}
		if got := appendUnstorable(nil, &row); len(got) != want {
			t.Errorf("%s gives %q, want %d reasons", text, got, want)
		}
	}
}
