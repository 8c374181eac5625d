package promtest

import "testing"

func TestFasterDividesDurationsAndNothingElse(t *testing.T) {
	const rules = "expr: rate(a[2m]) > b offset 1h30m * 300\nfor: 5m\nsummary: for 15 minutes, [5 nodes]\n"
	const want = "expr: rate(a[4000ms]) > b offset 180000ms * 300\nfor: 10000ms\nsummary: for 15 minutes, [5 nodes]\n"
	if got := string(faster([]byte(rules), 30)); got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
}
