package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/sluice-iot/sluice/bench/trained"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

// TestRemainingLifeExample runs examples/remaining-life with the Python that `make test-remaining-life` installs.
func TestRemainingLifeExample(t *testing.T) {
	python := os.Getenv("REMAINING_LIFE_PYTHON")
	if python == "" {
		t.Skip("run by make test-remaining-life")
	}
	dir := filepath.Dir(testenv.Recording(t, "cmapss/RUL_FD001.txt.gz"))
	n := testcluster.Start(t, func(o *devcluster.Options) { o.FlushInterval = 0 }).Nodes()[0]
	example := trained.LifeExample{Data: dir, Python: python, Script: "../examples/remaining-life/run.py"}
	got, err := example.Run(t.Context(), binary, n.URL(), os.Stderr)
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("%+v", *got)
	if err := got.Report().Checks.Err(); err != nil {
		t.Error(err)
	}
	page := consolePage(t, n, "/models/life")
	if alerts := strings.Count(page, ">overhaul-due</a>"); !strings.Contains(page, "100 devices") || alerts != got.Alerts {
		t.Errorf("the console shows %d alerts:\n%s", alerts, page)
	}
}
