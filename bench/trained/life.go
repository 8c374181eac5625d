package trained

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/sluice-iot/sluice/bench/report"
)

// LifeExample locates examples/remaining-life and its requirements.
type LifeExample struct {
	Data   string `required:"" placeholder:"DIR" help:"Directory containing the FD001 files of C-MAPSS, directly or in cmapss/."`
	Python string `default:"python3" placeholder:"PROGRAM" help:"Python 3.12 or later, with scikit-learn, skl2onnx and clients/python."`
	Script string `default:"examples/remaining-life/run.py" help:"Script of the example, in the source tree."`
}

// LifeResult holds the figures that the example prints. Errors are in cycles.
type LifeResult struct {
	Engines      int     `json:"engines"`
	RMSE         float64 `json:"rmse"`
	BaselineRMSE float64 `json:"rmse_baseline"`
	Difference   float64 `json:"max_difference_from_scikit_learn"`
	Alerts       int     `json:"alerts"`
	Due          int     `json:"engines_due"`
	DueWithAlert int     `json:"engines_due_with_alert"`
}

// Check finds a missing script or Python package before a cluster is started.
func (e LifeExample) Check(ctx context.Context) error {
	if out, err := exec.CommandContext(ctx, e.Python, e.Script, "--help").CombinedOutput(); err != nil {
		out = bytes.TrimSpace(out)
		return fmt.Errorf("run %s: %w: %s; check --python and --script, or use `make test-remaining-life`", e.Script, err, out[bytes.LastIndexByte(out, '\n')+1:])
	}
	return nil
}

// Run runs the example against the empty cluster at url. binary is the sluice executable.
func (e LifeExample) Run(ctx context.Context, binary, url string, progress io.Writer) (*LifeResult, error) {
	dir := filepath.Join(e.Data, "cmapss")
	if _, err := os.Stat(dir); err != nil {
		dir = e.Data
	}
	cmd := exec.CommandContext(ctx, e.Python, e.Script, "--sluice", binary, "--", dir)
	// The caller's variables may point to another cluster.
	environ := slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "SLUICE_") })
	cmd.Env, cmd.Stderr = slices.Concat(environ, []string{"SLUICE_API=" + url, "OMP_NUM_THREADS=1"}), progress
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("run %s: %w", e.Script, err)
	}
	r := &LifeResult{}
	if err := json.Unmarshal(out, r); err != nil {
		return nil, fmt.Errorf("decode the output of %s: %w", e.Script, err)
	}
	return r, nil
}

// The limits on FD001, in cycles, which detect a regression.
const (
	rmseMax       = 12.5
	differenceMax = 1e-3
)

// Report presents the result.
func (r *LifeResult) Report() *report.Report {
	out := &report.Report{Title: "Remaining life", Summary: fmt.Sprintf("The error at the last cycle of %d C-MAPSS engines, with the truth capped at 125 cycles.", r.Engines)}
	t := out.Table("FD001", "model", ">RMSE in cycles")
	t.Row("boosted trees on window features, in the cluster", fmt.Sprintf("%.1f", r.RMSE))
	t.Row("baseline: ridge regression on the last row", fmt.Sprintf("%.1f", r.BaselineRMSE))
	out.Check("The predictions are accurate", r.RMSE > 0 && r.RMSE <= rmseMax, "RMSE %.1f, at most %g allowed", r.RMSE, rmseMax)
	out.Check("They match scikit-learn's", r.Difference <= differenceMax, "difference %.2g, at most %g allowed", r.Difference, differenceMax)
	out.Check("The rule alerts on three quarters of the engines that are due, and on few others", 4*r.DueWithAlert >= 3*r.Due && 2*r.Alerts <= 3*r.Due,
		"%d of %d, and %d others", r.DueWithAlert, r.Due, r.Alerts-r.DueWithAlert)
	return out
}
