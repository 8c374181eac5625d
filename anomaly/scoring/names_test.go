package scoring

import (
	"slices"
	"strings"
	"testing"
)

func TestExportedNamesAreRestored(t *testing.T) {
	sensors := SplitList("Flow Rate, motor.amps, 2nd, t, t_max_24, a.b, a-b, c.d, c_d")
	features, unmatched := RestoreNames(SplitList("Flow_Rate, motor_amps_mean_30, _2nd, t_max_24, t_min_24, t_top_24, a_b, c_d"), sensors)
	want := SplitList("Flow Rate, motor.amps:mean:30, 2nd, t_max_24, t:min:24, t_top_24, a_b, c_d")
	if !slices.Equal(features, want) || !slices.Equal(unmatched, []string{"t_top_24", "a_b"}) {
		t.Errorf("got %q with %q unmatched, want %q", features, unmatched, want)
	}
}

func TestEveryClassHasAnOutputName(t *testing.T) {
	got := defaultOutputs(SplitList("p_worn out, p_überhitzt, p_故障, p_<5, p_>5, " + strings.Repeat("é", 33)))
	if want := SplitList("p_worn_out, p_überhitzt, p_故障, p__5, output_4, output_5"); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
