package anomaly_test

import (
	"cmp"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"testing"

	"golang.org/x/sync/errgroup"

	"github.com/sluice-iot/sluice/anomaly"
	"github.com/sluice-iot/sluice/bench/lasting"
)

// A judge scores a detector on one set.
type judge struct {
	name  string
	score func(*anomaly.Detector) (float64, string)
}

func loadJudges(b *testing.B) (judges []judge) {
	dir := cmp.Or(os.Getenv("SLUICE_DATA"), "../../shared/data")
	sets, _, err := lasting.LoadLabelled(dir)
	if err != nil {
		b.Fatal(err)
	}
	for _, set := range sets {
		judges = append(judges, judge{set.Name, func(d *anomaly.Detector) (float64, string) {
			e := set.Evaluate(lasting.With(d))
			weight := min(float64(e.Events)/60, 1)
			return weight*e.F1() - 0.1*max(math.Log(e.InAlertPercent()/set.InAlertMax()), 0),
				fmt.Sprintf("%d of %d, %d false, %.1f%% in alert", e.Found, e.Events, e.FalseAlerts, e.InAlertPercent())
		}})
	}
	for _, name := range []string{"healthy", "unseen"} {
		recordings, err := lasting.Load(filepath.Join(dir, name))
		if err != nil {
			b.Fatal(err)
		}
		judges = append(judges, judge{name, func(d *anomaly.Detector) (float64, string) {
			r := lasting.Evaluate(recordings, lasting.With(d))
			faults, found := r.Total()
			rate := float64(r.FalseAlarms) / r.Months
			return float64(found)/float64(faults) - 0.25*max(math.Log(rate), 0), fmt.Sprintf("%d of %d, %.2f false a month", found, faults, rate)
		}})
	}
	return judges
}

type candidate struct {
	factors [anomaly.Constants]float64
	scores  []float64 // by judge
}

func (c *candidate) without(judge int) (sum float64) {
	for i, score := range c.scores {
		if i != judge {
			sum += score
		}
	}
	return sum
}

func mean(list []candidate) (c candidate) {
	for _, x := range list {
		for i, f := range x.factors {
			c.factors[i] += f / float64(len(list))
		}
	}
	return c
}

// BenchmarkLeaveOneSetOut varies the constants by a fifth. For each set, it chooses them by all other sets and prints the result on
// that one. It proposes the mean of these choices.
func BenchmarkLeaveOneSetOut(b *testing.B) {
	judges, random, candidates := loadJudges(b), rand.New(rand.NewPCG(1, 1)), make([]candidate, 48)
	var running errgroup.Group
	running.SetLimit(runtime.GOMAXPROCS(0))
	for n := range candidates {
		c := &candidates[n]
		for i := range c.factors {
			if c.factors[i] = math.Exp(0.2 * random.NormFloat64()); n%2 == 1 {
				c.factors[i] = 1 / candidates[n-1].factors[i]
			}
		}
		running.Go(func() error {
			d, _ := anomaly.Varied(c.factors)
			for _, j := range judges {
				score, _ := j.score(d)
				c.scores = append(c.scores, score)
			}
			return nil
		})
	}
	_ = running.Wait()
	var choices []candidate
	for out, j := range judges {
		slices.SortFunc(candidates, func(x, y candidate) int { return cmp.Compare(y.without(out), x.without(out)) })
		choices = append(choices, mean(candidates[:len(candidates)/6]))
		d, _ := anomaly.Varied(choices[out].factors)
		_, chosen := j.score(d)
		_, current := j.score(anomaly.New(anomaly.DefaultParams()))
		fmt.Printf("%-10s left out: %-42s current: %s\n", j.name, chosen, current)
	}
	_, proposal := anomaly.Varied(mean(choices).factors)
	fmt.Println(proposal)
}

// BenchmarkWithoutEachSignal prints the results that change when a signal is removed.
func BenchmarkWithoutEachSignal(b *testing.B) {
	for _, j := range loadJudges(b) {
		_, current := j.score(anomaly.New(anomaly.DefaultParams()))
		fmt.Printf("%-24s %s\n", j.name, current)
		for name, d := range anomaly.Ablated() {
			if _, result := j.score(d); result != current {
				fmt.Printf("  without %-14s %s\n", name, result)
			}
		}
	}
}
