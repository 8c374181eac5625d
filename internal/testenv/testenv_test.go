package testenv

import (
	"fmt"
	"testing"
)

type recorder struct {
	testing.TB
	outcome string
}

func (r *recorder) Fatalf(format string, args ...any) {
	r.outcome += "fail: " + fmt.Sprintf(format, args...)
}

func (r *recorder) Skipf(format string, args ...any) {
	r.outcome += "skip: " + fmt.Sprintf(format, args...)
}

func TestMissingFailsOnlyInCI(t *testing.T) {
	for ci, want := range map[string]string{
		"":     "skip: no tmux",
		"true": "fail: no tmux (required because CI is set)",
	} {
		t.Setenv("CI", ci)
		r := &recorder{TB: t}
		Missing(r, "no %s", "tmux")
		if r.outcome != want {
			t.Errorf("CI=%q: got %q, want %q", ci, r.outcome, want)
		}
	}
}
