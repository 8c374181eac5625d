package report

import (
	"strings"
	"testing"
)

func TestARunSaysWhatAHypervisorTookFromIt(t *testing.T) {
	before := parseTicks(" 5000 10 1000 3000 100 0 90 800 40 0")
	for line, want := range map[string]string{
		"5600 10 1100 3150 100 0 100 940 640 0": "CPU steal time was 14 %",
		"5600 10 1100 3280 100 0 100 810 640 0": "",
		"":                                      "", // another system
	} {
		r := &Report{Run: Run{Seconds: 5, Machine: Machine{Cores: 2}, Stolen: parseTicks(line).stolenSince(before)}}
		var page strings.Builder
		if err := r.WriteHTML(&page); err != nil {
			t.Fatal(err)
		}
		said := strings.Join(r.Run.Doubts(), "")
		if (said == "") != (want == "") || !strings.Contains(said, want) || strings.Contains(page.String(), "CPU steal time") != (want != "") {
			t.Errorf("after %q it says %q, want %q, and the same in the page", line, said, want)
		}
	}
}
