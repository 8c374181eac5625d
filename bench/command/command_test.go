package command

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/sluice-iot/sluice/bench/report"
)

type lossResult struct {
	Lost uint64 `json:"lost"`
}

func (l lossResult) Report() *report.Report {
	r := &report.Report{Title: "Loss"}
	r.Check("Nothing is lost", l.Lost == 0, "%d lost", l.Lost)
	return r
}

func TestFailedVerdictIsAnErrorAndStillAReport(t *testing.T) {
	p := Program{Name: "sluice", Stdout: io.Discard, Stderr: io.Discard}
	f := Flags{HTML: filepath.Join(t.TempDir(), "r.html"), Seed: 4711}
	lose := func(_ context.Context, n uint64) (lossResult, error) { return lossResult{n}, nil }
	if err := Run(t.Context(), p, f, 0, lose); err != nil {
		t.Errorf("nothing lost: got %v", err)
	}
	if err := Run(t.Context(), p, f, 2, lose); err == nil || !strings.Contains(err.Error(), "2 lost") {
		t.Errorf("2 lost: got %v, want the failed check", err)
	}
	if page, err := os.ReadFile(f.HTML); err != nil || !strings.Contains(string(page), "2 lost") || !strings.Contains(string(page), "4711") {
		t.Errorf("got %v, want a page with the check and the seed:\n%s", err, page)
	}
	f.HTML = filepath.Join(f.HTML, "below")
	if err := Run(t.Context(), p, f, 2, lose); err == nil || !strings.HasPrefix(err.Error(), "--html") {
		t.Errorf("got %v, want the path refused before the run", err)
	}
}

func TestResultsInJSONKeepTheirShape(t *testing.T) {
	one := lossResult{1<<63 + 1}
	for start, found := range map[string]any{`{"lost":9223372036854775809,"run":{`: one, `[{"lost":9223372036854775809,"run":{`: []lossResult{one}} {
		var b strings.Builder
		if err := printResultJSON(&b, found, one.Report()); err != nil || !strings.HasPrefix(b.String(), start) || !strings.Contains(b.String(), `"passed":false}}`) {
			t.Errorf("got %v, %s; want %s... with a failed verdict", err, b.String(), start)
		}
	}
}

func TestCommandLineOfAReportHasNoPassword(t *testing.T) {
	got := commandLine("sluice", []string{"bench", "--database=postgres://u:se@cret@h/d", "postgres://h/d?password=secret&a=b", "host=h password='se cret'", "it's"})
	want := `sluice bench --database=postgres://u:xxxxx@h/d 'postgres://h/d?password=xxxxx&a=b' 'host=h password=xxxxx' 'it'\''s'`
	if got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}
