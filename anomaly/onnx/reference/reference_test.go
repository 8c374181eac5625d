package reference

import (
	"math"
	"testing"
)

func TestDeviationsAreReported(t *testing.T) {
	var d Difference
	if !d.add(202, nil, "200") || !d.add(0.75, nil, "0.5") || !d.add(math.NaN(), nil, "nan") || d != (Difference{0.25, 2, 202, 200}) {
		t.Errorf("got %+v", d)
	}
	if d.add(math.NaN(), nil, "1") || d.add(1, nil, "inf") || d.add(0, nil, "worn") || d.add(0, []string{"ok", "worn"}, "worn") {
		t.Error("a different NaN, infinity or label is accepted")
	}
}
