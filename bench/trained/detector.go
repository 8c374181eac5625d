package trained

import (
	"math"
	"slices"

	"github.com/sluice-iot/sluice/anomaly/baseline"
)

// A detector judges the last of the rows.
type detector func(rows [][]float64) baseline.Result

type method struct {
	name  string
	train func(sensors []string, rows [][]float64) (detector, error)
}

var methods = []method{
	{"Sluice", func(sensors []string, rows [][]float64) (detector, error) {
		m, err := baseline.Train(sensors, [][][]float64{rows})
		return m.Score, err
	}},
	mahalanobis("Mahalanobis", 1),
	mahalanobis("Mahalanobis, threshold doubled", 2),
}

// A verdict is a detector's result for a row, and whether it opened an alert.
type verdict struct {
	baseline.Result
	opens bool
}

// replay judges the rows from first on.
func (d detector) replay(rows [][]float64, first int) (verdicts []verdict) {
	open := false
	for i := first; i < len(rows); i++ {
		r := d(rows[:i+1])
		verdicts = append(verdicts, verdict{r, r.Score > 1 && !open})
		open = r.Score > 1 || open && !r.Clear
	}
	return verdicts
}

func count(verdicts []verdict) (alerts, flagged int) {
	for _, v := range verdicts {
		if v.opens {
			alerts++
		}
		if v.Score > 1 {
			flagged++
		}
	}
	return alerts, flagged
}

func mahalanobis(name string, margin float64) method {
	return method{name, func(sensors []string, rows [][]float64) (detector, error) {
		return trainMahalanobis(sensors, rows, margin), nil
	}}
}

// trainMahalanobis fits a covariance with Ledoit-Wolf shrinkage to three quarters of the rows. The score is the squared
// distance averaged over 5 rows, relative to margin times its maximum in the last quarter. An alert closes at 0.7, as Sluice's
// does. It names the sensor with the greatest term in the distance. A missing value counts as the mean.
func trainMahalanobis(sensors []string, rows [][]float64, margin float64) detector {
	fitted := rows[:len(rows)*3/4]
	standardize := standardizer(fitted)
	precision := inverse(ledoitWolf(fitted, standardize))
	threshold := 1.0
	d := func(rows [][]float64) baseline.Result {
		terms, total := make([]float64, len(sensors)), 0.0
		for _, row := range rows[max(0, len(rows)-5):] {
			z := standardize(row)
			for j := range z {
				term := z[j] * dot(precision[j], z)
				terms[j], total = terms[j]+term, total+term
			}
		}
		named := baseline.Contribution{Sensor: sensors[slices.Index(terms, slices.Max(terms))]}
		return baseline.Result{Score: total / threshold, Clear: total < 0.7*threshold, Contributions: []baseline.Contribution{named}}
	}
	highest := 0.0
	for _, v := range detector(d).replay(rows, len(fitted)) {
		highest = max(highest, v.Score)
	}
	threshold = margin * highest
	return d
}

func dot(a, b []float64) (sum float64) {
	for i, v := range a {
		sum += v * b[i]
	}
	return sum
}

func standardizer(rows [][]float64) func(row []float64) []float64 {
	n := len(rows[0])
	counts, means, squares := make([]float64, n), make([]float64, n), make([]float64, n)
	for _, row := range rows {
		for j, v := range row {
			if d := v - means[j]; !math.IsNaN(v) {
				counts[j]++
				means[j] += d / counts[j]
				squares[j] += d * (v - means[j])
			}
		}
	}
	return func(row []float64) []float64 {
		z := make([]float64, n)
		for j, v := range row {
			if !math.IsNaN(v) && squares[j] > 0 {
				z[j] = (v - means[j]) / math.Sqrt(squares[j]/counts[j])
			}
		}
		return z
	}
}

// ledoitWolf returns the covariance of the standardized rows, shrunk toward the identity (Ledoit and Wolf, 2004).
func ledoitWolf(rows [][]float64, standardize func([]float64) []float64) [][]float64 {
	n, covariance := float64(len(rows)), make([][]float64, len(rows[0]))
	for j := range covariance {
		covariance[j] = make([]float64, len(covariance))
	}
	var fourth, norm, distance float64
	for _, row := range rows {
		z := standardize(row)
		fourth += dot(z, z) * dot(z, z) / n
		for j := range z {
			for k := range z {
				covariance[j][k] += z[j] * z[k] / n
			}
		}
	}
	for j, row := range covariance {
		norm += dot(row, row)
		distance += dot(row, row) - 2*row[j] + 1
	}
	shrinkage := min(1, (fourth-norm)/n/max(distance, 1e-12))
	for j, row := range covariance {
		for k := range row {
			row[k] *= 1 - shrinkage
		}
		row[j] += shrinkage + 1e-12
	}
	return covariance
}

// inverse inverts a positive definite matrix in place.
func inverse(a [][]float64) [][]float64 {
	for k, pivotRow := range a {
		pivot := pivotRow[k]
		pivotRow[k] = 1
		for j := range pivotRow {
			pivotRow[j] /= pivot
		}
		for i, row := range a {
			if factor := row[k]; i != k {
				row[k] = 0
				for j, v := range pivotRow {
					row[j] -= factor * v
				}
			}
		}
	}
	return a
}
