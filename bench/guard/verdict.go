package main

import (
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"

	"github.com/sluice-iot/sluice/bench/report"
)

const (
	// chance bounds how often noise alone puts the true change below its lower bound, or above its upper one.
	chance = 0.02
	// roundsMin are the fewest rounds that give bounds at all: 2^-6 <= chance.
	roundsMin = 6
	roundsMax = 100
)

type verdict string

const (
	slower    verdict = "SLOWER"
	faster    verdict = "faster"
	notSlower verdict = "not slower"
	unclear   verdict = "too noisy to tell"
	absent    verdict = "not in the base"
)

// finding has the runs of a stage; those with the same index are of one round.
type finding struct {
	stage
	base, now []cost
}

// change is the median over the rounds of now/base - 1, with the bounds of a sign test, which assumes nothing about
// the distribution of the noise.
func (f finding) change() (low, middle, high float64) {
	changes := make([]float64, len(f.base))
	for i := range changes {
		changes[i] = f.now[i].steps/f.base[i].steps - 1
	}
	slices.Sort(changes)
	n, k := len(changes), 0
	// k changes at each end are left out: the most for which P(Binomial(n, 1/2) <= k) <= chance.
	term := math.Pow(0.5, float64(n))
	for sum := term; ; k++ {
		term *= float64(n-k) / float64(k+1)
		if sum += term; sum > chance {
			break
		}
	}
	return changes[k], median(changes), changes[n-1-k]
}

func (f finding) verdict(tolerance float64) verdict {
	if len(f.base) == 0 {
		return absent
	}
	switch low, middle, high := f.change(); {
	case middle > tolerance && low > tolerance/2: // above 0 is not enough: two builds of the same code differ a little
		return slower
	case middle < -tolerance && high < -tolerance/2:
		return faster
	case high <= tolerance:
		return notSlower
	default:
		return unclear
	}
}

func median(values []float64) float64 {
	if len(values) == 0 {
		return math.NaN()
	}
	s := slices.Sorted(slices.Values(values))
	return (s[len(s)/2] + s[(len(s)-1)/2]) / 2
}

func medianCost(costs []cost) cost {
	var ns, steps []float64
	for _, c := range costs {
		ns, steps = append(ns, c.ns), append(steps, c.steps)
	}
	return cost{ns: median(ns), steps: median(steps)}
}

func percent(share float64) string { return fmt.Sprintf("%+.0f %%", 100*share) }

// tell writes a table, and then the findings in words.
func tell(w io.Writer, cfg config, found []finding) error {
	var r report.Report
	t := r.Table("CPU time in steps of the reference loop, medians", "stage", "per", ">"+cfg.base, ">now", ">now, ns", ">change", ">between", ">rounds", "")
	names := map[verdict][]string{}
	for _, f := range found {
		v, name, change, between := f.verdict(cfg.tolerance), f.name, "", ""
		if v != absent {
			low, middle, high := f.change()
			change, between = percent(middle), percent(low)+" and "+percent(high)
			name += " (" + change + ")"
		}
		names[v] = append(names[v], name)
		now := medianCost(f.now)
		t.Row(f.name, f.unit, medianCost(f.base).steps, now.steps, now.ns, change, between, len(f.now), v)
	}
	if err := r.WriteText(w); err != nil {
		return err
	}
	say := func(v verdict, format string, args ...any) {
		if len(names[v]) > 0 {
			fmt.Fprintf(w, "%s: %s.\n", fmt.Sprintf(format, args...), strings.Join(names[v], "; "))
		}
	}
	say(faster, "Faster than in %s", cfg.base)
	say(absent, "Not compared, because %s has no such benchmark", cfg.base)
	say(unclear, "Too noisy to tell; try more rounds or a quieter machine")
	say(slower, "Slower than in %s", cfg.base)
	switch {
	case len(names[slower]) > 0:
		return errSlower
	case len(names[faster])+len(names[notSlower]) == 0:
		return errors.New("no stage had a conclusive result")
	}
	_, err := fmt.Fprintf(w, "%d of %d stages take at most %g %% more than in %s, and none is found to be slower.\n", len(names[faster])+len(names[notSlower]), len(found), 100*cfg.tolerance, cfg.base)
	return err
}
