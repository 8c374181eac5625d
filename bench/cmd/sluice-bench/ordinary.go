package main

import (
	"fmt"

	"github.com/sluice-iot/sluice/bench/lasting"
	"github.com/sluice-iot/sluice/bench/report"
)

var ordinaryTargets = [...]float64{1, 0.1}

// ordinaryResult has an entry for each of ordinaryTargets.
type ordinaryResult struct {
	Set    string                               `json:"set"`
	Sluice [len(ordinaryTargets)]lasting.Burden `json:"sluice"`

	Grades lasting.Grades `json:"grades,omitzero"`

	Season seasonResult `json:"season,omitzero"`
}

// seasonResult has the same faults after a change of season, and without one.
type seasonResult struct {
	After   lasting.Grades `json:"after"`
	Without lasting.Grades `json:"without"`
}

// evaluateOrdinary returns the result of each set, and their sum under a name if there are several.
func evaluateOrdinary(name string, sets ...lasting.Set) (results []ordinaryResult) {
	sum := ordinaryResult{Set: name + ", all"}
	for _, set := range sets {
		current := lasting.AtTarget(ordinaryTargets[0])
		r := ordinaryResult{Set: set.Name, Grades: set.Gross(current)}
		r.Season.After, r.Season.Without = set.GrossAfterSeason(current)
		for i, target := range ordinaryTargets {
			r.Sluice[i] = set.Burden(lasting.AtTarget(target))
			sum.Sluice[i] = sum.Sluice[i].Plus(r.Sluice[i])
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
		"set", ">months", ">sluice", ">sluice, target 0.1")
	for _, x := range results {
		t.Row(x.Set, fixed(x.Sluice[0].Months, 0), cell(x.Sluice[0]), cell(x.Sluice[1]))
	}
}

func reportGrades(r *report.Report, results []ordinaryResult) {
	total := func(kind string, of func(*ordinaryResult) map[string]lasting.Graded) (sum lasting.Graded) {
		for i := range results {
			sum = sum.Plus(of(&results[i])[kind])
		}
		return sum
	}
	t := r.Table("Injected faults that become critical", "kind", ">gross faults", ">sluice", ">all faults", ">sluice")
	for _, kind := range lasting.GrossKinds {
		gross := total(kind, func(x *ordinaryResult) map[string]lasting.Graded { return x.Grades.Gross })
		all := total(kind, func(x *ordinaryResult) map[string]lasting.Graded { return x.Grades.All })
		t.Row(kind, gross.Faults, gross.Critical, all.Faults, all.Critical)
	}
	t = r.Table("Gross faults that become critical after an unaccepted change of season", "kind", ">faults", ">sluice", ">sluice, without the change")
	for _, kind := range lasting.GrossKinds {
		after := total(kind, func(x *ordinaryResult) map[string]lasting.Graded { return x.Season.After.Gross })
		without := total(kind, func(x *ordinaryResult) map[string]lasting.Graded { return x.Season.Without.Gross })
		t.Row(kind, after.Faults, after.Critical, without.Critical)
	}
}
