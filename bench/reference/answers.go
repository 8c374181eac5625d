package reference

import (
	"math"
	"slices"
)

// Cell identifies one figure of an answer.
type Cell struct {
	Group string // a device, a site or a model; "" without grouping
	Time  int64  // start of the bucket
}

// Answer is the result of a question. Cells without a value are absent.
type Answer map[Cell]float64

// Question describes an aggregate of one sensor.
type Question struct {
	Sensor         string
	From, To, Step int64 // To is exclusive
	MaxHold        int64 // 0 holds a value until the next reading
	By             func(*Device, Point) string
	Terms          Terms
	Reduce         func([]Term) float64
}

// Term is the contribution of a reading to a bucket.
type Term struct{ Value, Weight float64 }

// Terms passes the contributions of a series to add, each with a time in its bucket.
type Terms func(q *Question, s Series, add func(p Point, at int64, t Term))

// Answer computes the right answer to a question about the history.
func (f Fleet) Answer(q Question) Answer {
	cells := map[Cell][]Term{}
	for _, d := range f {
		q.Terms(&q, d.Series(q.Sensor), func(p Point, at int64, t Term) {
			if at < q.From || at >= q.To {
				return
			}
			cell := Cell{Time: q.bucket(at)}
			if q.By != nil {
				cell.Group = q.By(d, p)
			}
			cells[cell] = append(cells[cell], t)
		})
	}
	answer := Answer{}
	for cell, terms := range cells {
		answer[cell] = q.Reduce(terms)
	}
	return answer
}

func (q *Question) bucket(at int64) int64 { return at - (at-q.From)%q.Step }

// ByDevice keeps devices apart.
func ByDevice(d *Device, _ Point) string { return d.ID }

// ByModel groups by model.
func ByModel(d *Device, _ Point) string { return d.Model }

// BySite groups by the current site.
func BySite(d *Device, _ Point) string { return d.Site }

// BySiteAtReading groups by the site from which a reading was sent.
func BySiteAtReading(_ *Device, p Point) string { return p.Site }

// Readings contributes each good reading.
func Readings(q *Question, s Series, add func(Point, int64, Term)) {
	for _, p := range s.Good(q.From, q.To) {
		add(p, p.Time, Term{p.Value, 1})
	}
}

// Increases contributes the growth of a counter. A step back of less than a tenth is a dip, and a larger one a restart.
func Increases(q *Question, s Series, add func(Point, int64, Term)) {
	var level float64
	for i, p := range s.Good(0, q.To) {
		if i == 0 {
			level = p.Value
		} else if p.Value <= 0.9*level {
			level = 0
		}
		add(p, p.Time, Term{max(0, p.Value-level), 1})
		level = max(level, p.Value)
	}
}

// Held contributes each good value, weighted by the seconds until the next reading of any quality, or until an outage.
func Held(q *Question, s Series, add func(Point, int64, Term)) {
	for i, p := range s {
		end := q.To
		if i+1 < len(s) {
			end = min(end, s[i+1].Time)
		}
		if q.MaxHold > 0 {
			end = min(end, p.Time+q.MaxHold)
		} else if interval := s[:i+1].interval(); interval > 0 && (i+1 == len(s) || s[i+1].Time-p.Time > 3*interval) {
			end = min(end, p.Time+interval)
		}
		for at := max(p.Time, q.From); at < end && !p.Bad; {
			next := min(end, q.bucket(at)+q.Step)
			add(p, at, Term{p.Value, float64(next - at)})
			at = next
		}
	}
}

// interval returns the last gap of a periodic series, as docs/reference/queries.md defines it, or 0.
func (s Series) interval() int64 {
	gap := func(i int) int64 { return s[i].Time - s[i-1].Time }
	var repeated, varied bool
	gaps := 1
	for i := len(s) - 1; i >= 2 && gaps < 16 && 4*min(gap(i), gap(i-1)) > 3*max(gap(i), gap(i-1)); i-- {
		gaps++
		repeated = repeated || s[i].Value == s[i-1].Value
		varied = varied || s[i].Value != s[i-2].Value
	}
	if gaps >= 3 && repeated || gaps == 16 && varied {
		return gap(len(s) - 1)
	}
	return 0
}

// Samples contributes the value of a PromQL selector at the start of each bucket.
func Samples(q *Question, s Series, add func(Point, int64, Term)) {
	s = s.samples()
	for at := q.From; at < q.To; at += q.Step {
		if p, ok := s.current(at); ok {
			add(p, at, Term{p.Value, 1})
		}
	}
}

// Sum is the weighted sum.
func Sum(terms []Term) (sum float64) {
	for _, t := range terms {
		sum += t.Value * t.Weight
	}
	return sum
}

// Count is the sum of the weights.
func Count(terms []Term) (count float64) {
	for _, t := range terms {
		count += t.Weight
	}
	return count
}

// Mean is the weighted mean.
func Mean(terms []Term) float64 { return Sum(terms) / Count(terms) }

// Integral is the sum of held values times hours.
func Integral(terms []Term) float64 { return Sum(terms) / Hour }

// Last is the latest value of one device.
func Last(terms []Term) float64 { return terms[len(terms)-1].Value }

// Percentile interpolates between the nearest values. The 100th is the maximum.
func Percentile(percent float64) func([]Term) float64 {
	return func(terms []Term) float64 {
		var values []float64
		for _, t := range terms {
			values = append(values, t.Value)
		}
		slices.Sort(values)
		whole, fraction := math.Modf(percent / 100 * float64(len(values)-1))
		low := int(whole)
		return values[low] + fraction*(values[min(low+1, len(values)-1)]-values[low])
	}
}
