package toolcmd

import (
	"fmt"

	"github.com/sluice-iot/sluice/bench/lasting"
	"github.com/sluice-iot/sluice/bench/report"
)

var ordinaryTargets = [...]float64{1, 0.1}

// ordinaryResult has an entry for each of ordinaryTargets.
type ordinaryResult struct {
	Set     string                               `json:"set"`
	Sluice  [len(ordinaryTargets)]lasting.Burden `json:"sluice"`
	Level19 [len(ordinaryTargets)]lasting.Burden `json:"level_19"`
	Level20 lasting.Burden                       `json:"level_20"` // at the default target

	Grades   lasting.Grades `json:"grades,omitzero"`
	Grades20 lasting.Grades `json:"grades_level_20,omitzero"`
}

// evaluateOrdinary returns the result of each set, and their sum under a name if there are several.
func evaluateOrdinary(name string, sets ...lasting.Set) (results []ordinaryResult) {
	sum := ordinaryResult{Set: name + ", all"}
	for _, set := range sets {
		current := lasting.AtTarget(ordinaryTargets[0])
		r := ordinaryResult{Set: set.Name, Level20: set.Burden(current.Level20()), Grades: set.Gross(current), Grades20: set.Gross(current.Level20())}
		sum.Level20 = sum.Level20.Plus(r.Level20)
		for i, target := range ordinaryTargets {
			d := lasting.AtTarget(target)
			r.Sluice[i] = set.Burden(d)
			r.Level19[i] = set.Burden(d.Level19())
			sum.Sluice[i] = sum.Sluice[i].Plus(r.Sluice[i])
			sum.Level19[i] = sum.Level19[i].Plus(r.Level19[i])
		}
		results = append(results, r)
	}
	if len(sets) > 1 {
		results = append(results, sum)
	}
	return results
}

func reportOrdinary(r *report.Report, results []ordinaryResult) {
	cell := func(b lasting.Burden) string {
		return fmt.Sprintf("%.2f / %.2f / %.1f%%", b.Rate(), b.CriticalRate(), b.InAlertPercent())
	}
	t := r.Table("Ordinary operation: alerts / critical alerts per device-month / time in alert",
		"set", ">months", ">sluice", ">1.1", ">1.0", ">sluice, target 0.1", ">1.0, target 0.1")
	for _, x := range results {
		t.Row(x.Set, fixed(x.Sluice[0].Months, 0), cell(x.Sluice[0]), cell(x.Level20), cell(x.Level19[0]), cell(x.Sluice[1]), cell(x.Level19[1]))
	}
}

func reportGrades(r *report.Report, results []ordinaryResult) {
	t := r.Table("Injected faults that become critical", "kind", ">gross faults", ">sluice", ">1.1", ">all faults", ">sluice", ">1.1")
	for _, kind := range lasting.GrossKinds {
		var gross, gross20, all, all20 lasting.Graded
		for _, x := range results {
			gross = gross.Plus(x.Grades.Gross[kind])
			gross20 = gross20.Plus(x.Grades20.Gross[kind])
			all = all.Plus(x.Grades.All[kind])
			all20 = all20.Plus(x.Grades20.All[kind])
		}
		t.Row(kind, gross.Faults, gross.Critical, gross20.Critical, all.Faults, all.Critical, all20.Critical)
	}
}
