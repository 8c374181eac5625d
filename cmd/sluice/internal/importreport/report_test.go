package importreport

import (
	"strings"
	"testing"
)

func TestBadLinesAreBounded(t *testing.T) {
	var b strings.Builder
	r := &Lines{W: &b, What: "not stored as telemetry"}
	for i := range int64(1000) {
		r.Bad(i+1, "two\nlines of reason")
	}
	r.End()
	if n := strings.Count(b.String(), "\n"); n != badLinesShown+1 || !strings.HasSuffix(b.String(), "and 980 more lines not stored as telemetry\n") {
		t.Errorf("%d lines:\n%s", n, b.String())
	}
}
