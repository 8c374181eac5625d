package toolcmd

import (
	"context"
	"fmt"
	"maps"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/sluice-iot/sluice/anomaly"
	"github.com/sluice-iot/sluice/bench/report"
	"github.com/sluice-iot/sluice/bench/synth"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/flagvalue"
)

type benchAnomaliesCmd struct {
	Devices    int     `default:"60" help:"Devices per kind of fault."`
	Plants     int     `default:"20" help:"Number of plants (13-column devices with modes, set points, and binary and constant columns); 0 for none."`
	Waves      int     `default:"40" help:"Number of waves (series with a period of 12 to 192 rows); 0 for none."`
	Recordings int     `default:"40" help:"Recordings per family (servers, test rigs, machine cycles and others); 0 for none."`
	PerMonth   float64 `name:"alarms-per-month" default:"1" help:"Target number of false alarms per device per 30 days."`
	Engines    string  `placeholder:"FILE" help:"C-MAPSS training file (train_FD001.txt, plain or gzip) or its directory: run-to-failure data of 100 turbofans."`
	benchFlags `set:"seed=1000"`
}

func (benchAnomaliesCmd) Help() string {
	return "Measures recall, delay and false alarms per device-month on synthetic telemetry with labelled faults, using fixed detector parameters."
}

type anomaliesReport struct {
	Target     float64                 `json:"target"`
	Faults     []synth.Result          `json:"faults"`
	Plants     *synth.PlantResult      `json:"plants,omitempty"`
	Waves      *synth.WaveResult       `json:"waves,omitempty"`
	Recordings []synth.RecordingResult `json:"recordings,omitempty"`
	Engines    []synth.EngineResult    `json:"engines,omitempty"` // alone with the shortest warm-up, then behind ten peers with the frozen defaults
}

const (
	enginePeers    = 10
	shortestWarmup = 64
)

func (c *benchAnomaliesCmd) Run(ctx context.Context) error {
	p := anomaly.DefaultParams()
	p.AlarmsPerDeviceMonth = c.PerMonth
	return runScenario(ctx, c.benchFlags, p, c.evaluate, p.Validate(), flagvalue.Within("devices", c.Devices, 1, 10_000),
		flagvalue.Within("plants", c.Plants, 0, 10_000), flagvalue.Within("waves", c.Waves, 0, 10_000), flagvalue.Within("recordings", c.Recordings, 0, 10_000))
}

func (c *benchAnomaliesCmd) evaluate(_ context.Context, p anomaly.Params) (*anomaliesReport, error) {
	r := &anomaliesReport{Target: c.PerMonth, Faults: synth.Evaluate(p, c.Seed, c.Devices)}
	if c.Plants > 0 {
		plants := synth.EvaluatePlants(p, c.Seed, c.Plants)
		r.Plants = &plants
	}
	if c.Waves > 0 {
		waves := synth.EvaluateWaves(p, c.Seed, c.Waves)
		r.Waves = &waves
	}
	if c.Recordings > 0 {
		r.Recordings = synth.EvaluateRecordings(p, c.Seed, c.Recordings)
	}
	if c.Engines != "" {
		engines, err := readEngines(c.Engines)
		if err != nil {
			return nil, err
		}
		short := p
		short.Warmup = shortestWarmup
		r.Engines = []synth.EngineResult{synth.EvaluateEngines(short, engines, 0), synth.EvaluateEngines(p, engines, enginePeers)}
	}
	return r, nil
}

func readEngines(path string) ([]synth.Engine, error) {
	if info, err := os.Stat(path); err == nil && info.IsDir() {
		found, err := filepath.Glob(filepath.Join(path, "train_FD001.txt*"))
		if err != nil || len(found) == 0 {
			return nil, fmt.Errorf("no train_FD001.txt or train_FD001.txt.gz in %s", path)
		}
		path = found[0]
	}
	return synth.ReadEngines(path)
}

func (a *anomaliesReport) Report() *report.Report {
	r := &report.Report{Title: "Anomaly detection", Summary: "Detection rate for faults injected into synthetic telemetry, and the false alarm rate."}
	a.faults(r)
	if x := a.Plants; x != nil {
		t := r.Table("Plants: one row per minute for 20 days, six faults in the second half", ">plants", ">recall", ">delay, messages", ">alerts a day, days 1-5", ">6-10",
			">later, no fault", ">mode changes with alert", ">severity in faults", ">elsewhere", ">average precision")
		t.Row(x.Plants, fixed(x.Recall, 2), fixed(x.DelayRows, 0), fixed(x.FirstRate, 2), fixed(x.LaterRate, 2), fixed(x.FaultRate, 3), fixed(x.SwitchShare, 2), fixed(x.Inside, 1), fixed(x.Outside, 1), fixed(x.Precision, 2))
		names := slices.Sorted(maps.Keys(x.Found))
		for i, name := range names {
			names[i] = name + " " + fixed(x.Found[name], 2)
		}
		t.Note = "Recall by fault: " + strings.Join(names, ", ")
	}
	if x := a.Waves; x != nil {
		r.Table("Waves: period of 12 to 192 rows, four faulty intervals", ">waves", ">recall", ">average precision", ">false alarms each").
			Row(x.Waves, fixed(x.Recall, 2), fixed(x.Precision, 2), fixed(x.Alerts, 2))
	}
	if len(a.Recordings) > 0 {
		t := r.Table("Recordings, rows ranked by severity", "family", ">recordings", ">recall", ">false alarms each", ">average precision", ">ROC area", ">range precision")
		for _, x := range a.Recordings {
			t.Row(x.Family, x.Recordings, fixed(x.Recall, 2), fixed(x.FalseAlarms, 2), fixed(x.Precision, 2), fixed(x.ROC, 2), fixed(x.Range, 2))
		}
	}
	if len(a.Engines) > 0 {
		t := r.Table("Turbofans (C-MAPSS), one cycle counted as one day", "detector", ">engines", ">flagged", ">cycles before failure", ">alerts/30 cycles, first third", ">last third", ">engines alerting in first third", ">in first cycles after peers")
		for i, name := range []string{"alone, warm-up " + strconv.Itoa(shortestWarmup), "after " + strconv.Itoa(enginePeers) + " peers"} {
			x := &a.Engines[i]
			t.Row(name, x.Engines, x.Flagged, fixed(x.LeadCycles, 0), fixed(x.EarlyRate, 2), fixed(x.LateRate, 2), fixed(x.EarlyShare, 2), fixed(x.SeamShare, 2))
		}
	}
	return r
}

func (a *anomaliesReport) faults(r *report.Report) {
	bars := &report.Bars{Title: "Detected faults", Unit: "%"}
	r.Add(bars)
	t := r.Table("Faults", "fault", ">devices", ">recall", ">delay, messages", ">hours", ">right sensor", ">average precision", ">false alarms", ">per device-month")
	recall, precision, alarms, months, faults := 0.0, 0.0, 0, 0.0, float64(len(synth.Faults()))
	for _, f := range a.Faults {
		alarms, months = alarms+f.FalseAlarms, months+f.Months
		if f.Fault == synth.None {
			t.Row("none", f.Devices, "", "", "", "", "", f.FalseAlarms, fixed(f.Rate, 2))
			continue
		}
		recall, precision = recall+f.Recall/faults, precision+f.Precision/faults
		bars.Add("", string(f.Fault), 100*f.Recall)
		t.Row(f.Fault, f.Devices, fixed(f.Recall, 2), fixed(f.DelayRows, 0), fixed(f.DelayHours, 1), fixed(f.Sensor, 2), fixed(f.Precision, 2), f.FalseAlarms, fixed(f.Rate, 2))
	}
	rate := fixed(float64(alarms)/months, 2)
	t.Row("all", "", fixed(recall, 2), "", "", "", fixed(precision, 2), alarms, rate)
	r.Figure(fixed(100*recall, 0)+" %", "of faults detected")
	r.Figure(rate, fmt.Sprintf("false alarms per device-month, with a target of %v", a.Target))
	r.Check("Most faults are detected", recall > 0.5, "recall %.2f", recall)
	allowed := 2 * a.Target * months
	// Three standard deviations of a count, so that few devices do not fail by chance. Each fault has the same devices.
	allowed += 3 * math.Sqrt(allowed*float64(len(a.Faults)))
	r.Check("False alarms stay within twice the target", float64(alarms) <= allowed, "%d in %.0f device-months, at most %.0f allowed", alarms, months, allowed)
}

func fixed(f float64, digits int) string { return strconv.FormatFloat(f, 'f', digits, 64) }
