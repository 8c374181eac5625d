package trained

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"github.com/sluice-iot/sluice/bench/report"
)

// Result holds the results of Sluice, followed by those of the baseline.
type Result struct {
	Process    []Process   `json:"tennessee_eastman"`
	Recordings []Recording `json:"recordings,omitempty"`
}

// Run reads tep/tep.tar.xz below dir, and healthy/healthy.tar.xz if it exists.
func Run(ctx context.Context, dir string) (*Result, error) {
	process, err := readArchive(filepath.Join(dir, "tep", "tep.tar.xz"))
	if err != nil {
		return nil, err
	}
	recordings, err := readArchive(filepath.Join(dir, "healthy", "healthy.tar.xz"))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	result := &Result{}
	for _, m := range methods {
		p, err := runProcess(ctx, m, process)
		if err != nil {
			return nil, err
		}
		r, err := runRecordings(ctx, m, recordings)
		if err != nil {
			return nil, err
		}
		result.Process, result.Recordings = append(result.Process, p), append(result.Recordings, r...)
	}
	return result, nil
}

// The limits on the Tennessee Eastman process, which detect a regression.
const (
	foundMin       = 20
	flaggedMin     = 0.7
	falseAlertsMax = 1
)

func percent(share float64) string { return fmt.Sprintf("%.1f%%", 100*share) }

// Report presents the result.
func (r *Result) Report() *report.Report {
	out := &report.Report{Title: "Trained detector", Summary: "The detector of sluice model train beside a Mahalanobis distance, both fitted to healthy rows."}
	ours, theirs := r.Process[0], r.Process[1]
	faults := out.Table("Tennessee Eastman: faults", "fault", ">rows flagged", ">delay in rows", "sensor named first", ">rows flagged by "+theirs.Detector)
	for i, f := range ours.Faults {
		var delay any = f.Delay
		if f.Delay < 0 {
			delay = "missed"
		}
		faults.Row(f.Name, percent(f.Flagged), delay, f.Sensor, percent(theirs.Faults[i].Flagged))
	}
	totals := out.Table("Tennessee Eastman: totals", "detector", ">faults found", ">faulty rows flagged", ">false alerts")
	for _, p := range r.Process {
		totals.Row(p.Detector, fmt.Sprintf("%d of %d", p.Found, len(p.Faults)), percent(p.Flagged), p.FalseAlerts)
	}
	if len(r.Recordings) > 0 {
		t := out.Table("Real recordings", "recording", "detector", ">healthy rows", ">false alerts", ">rows flagged", ">injected faults", ">found", ">sensor named", ">named first")
		for _, x := range r.Recordings {
			t.Row(x.Name, x.Detector, x.Rows, x.FalseAlerts, percent(float64(x.FalseRows)/float64(x.Rows)), x.Faults, x.Found, x.Named, x.NamedFirst)
		}
	}
	out.Check("The detector finds the faults", ours.Found >= foundMin, "%d of %d, at least %d required", ours.Found, len(ours.Faults), foundMin)
	out.Check("It flags the faulty rows", ours.Flagged >= flaggedMin, "%s, at least %s required", percent(ours.Flagged), percent(flaggedMin))
	out.Check("It raises few false alerts", ours.FalseAlerts <= falseAlertsMax, "%d, at most %d allowed", ours.FalseAlerts, falseAlertsMax)
	return out
}
