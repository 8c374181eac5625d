package scenarios

import (
	"math"
	"testing"
)

func TestPairedCostIgnoresWhatBothSidesSuffer(t *testing.T) {
	// The machine halves its speed, and the second side loses 1, 2 and 3 %: the mean is 2, its standard error 0.577, and t is 4.30.
	a := []float64{100, 80, 50}
	b := []float64{100 * math.Exp(-0.01), 80 * math.Exp(-0.02), 50 * math.Exp(-0.03)}
	if cost, within := pairedCost(a, b); math.Abs(cost-2) > 1e-9 || math.Abs(within-2.48) > 0.1 {
		t.Errorf("cost %v ± %v, want 2 ± 2.48", cost, within)
	}
}
