package cohort

import (
	"fmt"
	"math"

	"github.com/sluice-iot/sluice/api/v1/rolloutspec"
)

// Outcome is what a rollout should do. The gravest one counts.
type Outcome byte

// The outcomes.
const (
	Pass  Outcome = iota // the next stage may begin
	Wait                 // it is too early to say
	Doubt                // something speaks against the firmware, but too little: nothing goes on by itself
	Halt                 // the firmware is bad
)

// Verdict is an outcome with its reason.
type Verdict struct {
	Outcome Outcome
	Reason  string
	Silence bool // it rests on silence, which an outage of the cluster causes as well
}

const (
	// haltChance is how unlikely a difference has to be between equal cohorts. A rollout looks thousands of times, at
	// several cohorts; TestFalseAlarms measures what that adds up to.
	haltChance  = 1e-4
	doubtChance = 5e-3
	// controlMin devices have to wait, or those of earlier stages join them.
	controlMin = 10
	// stragglers is the share of the devices that a stage does not wait for.
	stragglers = 0.05
	// nearlyAll of a cohort that is too small for statistics is enough, if hardly any of the others is affected.
	nearlyAll = 0.8
)

// Judge says what a census means.
func Judge(c *rolloutspec.Census, r *Rules) Verdict {
	verdicts := []Verdict{failures(c, r)}
	against := func(updated, control rolloutspec.Cohort, who, others string) {
		verdicts = append(verdicts, compare(r, updated.Anomalous, updated.Devices-updated.Blind, control.Anomalous, control.Devices-control.Blind, who+" turned anomalous", others))
		silence := compare(r, updated.Silent, updated.Devices, control.Silent, control.Devices, who+" fell silent", others)
		silence.Silence = silence.Outcome != Pass
		verdicts = append(verdicts, silence)
	}
	if c.Control.Devices >= controlMin || c.Earlier.Devices == 0 {
		against(c.Fresh, c.Control, "updated devices", "not yet updated")
		against(c.Earlier, c.Control, "devices from earlier stages", "not yet updated")
	} else {
		against(c.Fresh, c.Control.Plus(c.Earlier), "updated devices", "not yet updated or updated earlier")
		if c.Control.Devices > 0 {
			against(c.Fresh.Plus(c.Earlier), c.Control, "updated devices", "not yet updated")
		}
		if c.Fresh.Devices >= controlMin { // a slow fault shows first in those that have had the firmware longest
			against(c.Earlier, c.Control.Plus(c.Fresh), "devices from earlier stages", "not yet updated or updated later")
			// Their anomalies count from the beginning of the stage and the others' from each update, so the weather may be all.
			anomalous := &verdicts[len(verdicts)-2]
			anomalous.Outcome = min(anomalous.Outcome, Doubt)
		}
	}
	gravest := progress(c)
	for _, v := range verdicts {
		if v.Outcome > gravest.Outcome {
			gravest = v
		}
	}
	return gravest
}

func progress(c *rolloutspec.Census) Verdict {
	switch {
	case float64(c.Pending) > stragglers*float64(c.Told):
		return Verdict{Outcome: Wait, Reason: fmt.Sprintf("%d of %d devices are installing or under observation", c.Pending, c.Told)}
	case 2*c.Proven < c.Told:
		return Verdict{Outcome: Doubt, Reason: fmt.Sprintf("only %d of %d devices have confirmed the firmware: %d have not started, %d are silent, %d have failed",
			c.Proven, c.Told, c.Absent, c.Fresh.Silent+c.Earlier.Silent, c.Failed)}
	}
	return Verdict{}
}

func failures(c *rolloutspec.Census, r *Rules) Verdict {
	v := Verdict{Reason: fmt.Sprintf("%d of %d updates have failed, timed out or been rolled back by the device", c.Failed, c.Told-c.Absent)}
	ended := c.Failed + c.Fresh.Devices + c.Earlier.Devices
	tooMany := float64(c.Failed) > r.Failures*float64(c.Told-c.Absent)
	switch {
	case tooMany && (c.Failed >= 2 || c.Told == 1):
		v.Outcome = Halt
	case c.Failed >= controlMin && binomial(c.Failed, ended, max(r.Failures, nearlyAll)) < haltChance: // a large stage need not fail to its end
		v.Outcome, v.Reason = Halt, fmt.Sprintf("%d of the first %d updates have failed, timed out or been rolled back by the device", c.Failed, ended)
	case tooMany:
		v.Outcome = Doubt
	default:
		return Verdict{}
	}
	return v
}

// compare judges k of n updated devices against j of m others.
func compare(r *Rules, k, n, j, m int, what, others string) Verdict {
	n, m = max(n, k), max(m, j) // a blind device may still leave the physical range of a sensor
	share := float64(k) / float64(max(n, 1))
	if share-float64(j)/float64(max(m, 1)) <= r.Tolerance {
		return Verdict{}
	}
	chance, reason := binomial(k, n, r.Tolerance), fmt.Sprintf("%d of %d %s, with no control group for comparison", k, n, what)
	if m > 0 {
		chance, reason = fisher(k, n, j, m), fmt.Sprintf("%d of %d %s, against %d of %d %s", k, n, what, j, m, others)
	}
	if m > 0 && m < controlMin && j == 0 { // so few can excuse a firmware, but hardly convict it
		chance = min(chance, binomial(k, n, max(r.Tolerance, 1/float64(m+1))))
	}
	switch {
	case chance < haltChance, j == 0 && (k >= 2 && share >= nearlyAll || k >= 3 && share > 0.5):
		return Verdict{Outcome: Halt, Reason: reason}
	case chance < doubtChance, share >= 0.5 && j == 0:
		return Verdict{Outcome: Doubt, Reason: reason}
	}
	return Verdict{}
}

// fisher is the chance that at least k of the k+j affected devices are among n of n+m that are drawn blindly: Fisher's exact
// test, one-sided.
func fisher(k, n, j, m int) float64 {
	total := logChoose(n+m, k+j)
	return tail(k, min(n, k+j), func(i int) float64 { return logChoose(n, i) + logChoose(m, k+j-i) - total })
}

// binomial is the chance of at least k of n, each with the chance p.
func binomial(k, n int, p float64) float64 {
	if p >= 1 {
		return 1
	} else if p <= 0 {
		return float64(count(k == 0))
	}
	return tail(k, n, func(i int) float64 {
		return logChoose(n, i) + float64(i)*math.Log(p) + float64(n-i)*math.Log1p(-p)
	})
}

// tail adds up the chances, given as logarithms, of a distribution with one peak, until they no longer matter.
func tail(from, to int, logChance func(int) float64) (sum float64) {
	last := math.Inf(-1)
	for i := from; i <= to; i++ {
		l := logChance(i)
		term := math.Exp(l)
		if sum += term; l < last && term <= sum*1e-9 {
			break
		}
		last = l
	}
	return min(sum, 1)
}

func logChoose(n, k int) float64 {
	a, _ := math.Lgamma(float64(n + 1))
	b, _ := math.Lgamma(float64(k + 1))
	c, _ := math.Lgamma(float64(n - k + 1))
	return a - b - c
}
