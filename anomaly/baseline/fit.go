package baseline

import (
	"errors"
	"math"
	"slices"
)

const (
	// folds is the number of consecutive parts of the training rows, each of which is scored by a model of the others.
	folds = 5
	// heldOutWeight lets a fold's model see a little of the fold, so that a sensor which moves only there gets a usable limit.
	heldOutWeight = 0.1
	// ridge is added to each standardized variance. No sensor is predicted to better than 1 % of its standard deviation.
	ridge = 1e-4
	// constantScale stands in for the standard deviation of a constant sensor, relative to its value.
	constantScale = 0.02

	// With missing values, the covariance is estimated by expectation-maximization. Each round shrinks the error by about
	// the missing share, so 20 reach the ridge when 60 % are missing.
	roundsMax = 20
	// imputationWorkMax operations take a few seconds.
	imputationWorkMax = 5e9
)

// moments are the sums of standardized rows and of their products (the lower triangle).
type moments struct {
	count    float64
	sum      []float64
	products matrix
}

func newMoments(columns int) *moments {
	return &moments{sum: make([]float64, columns), products: matrix{columns, make([]float64, columns*columns)}}
}

func (s *moments) addRow(z []float64) {
	s.count++
	for j, v := range z {
		s.sum[j] += v
		addScaled(s.products.row(j), v, z[:j+1])
	}
}

func (s *moments) add(weight float64, other *moments) {
	s.count += weight * other.count
	addScaled(s.sum, weight, other.sum)
	addScaled(s.products.data, weight, other.products.data)
}

// foldOf returns the rows of a fold.
func foldOf(x matrix, fold int) matrix {
	return x.slice(fold*x.rows()/folds, (fold+1)*x.rows()/folds)
}

// fit estimates the distribution of all rows, and for each fold that of the other rows. A column without variation gets
// the scale that fallback returns.
func fit(x matrix, fallback func(j int, mean float64) float64) (all *gaussian, others []*gaussian, err error) {
	start, constant := independent(x, fallback)
	rounds, err := imputationRounds(x)
	if err != nil {
		return nil, nil, err
	}
	complete, parts := make([]*moments, folds), make([]*moments, folds)
	for fold := range folds {
		complete[fold] = newMoments(x.columns)
		z := start.standardize(foldOf(x, fold))
		for i := range z.rows() {
			if countMissing(z.row(i)) == 0 {
				complete[fold].addRow(z.row(i))
			}
		}
	}
	estimate := func(heldOut int) *gaussian {
		total := newMoments(x.columns)
		for fold, part := range parts {
			if fold == heldOut {
				total.add(heldOutWeight, part)
			} else {
				total.add(1, part)
			}
		}
		return total.gaussian(start, constant)
	}
	all = start
	for range rounds {
		for fold := range folds {
			parts[fold] = expectedMoments(foldOf(x, fold), start, all)
			parts[fold].add(1, complete[fold])
		}
		all = estimate(-1)
	}
	for fold := range folds {
		others = append(others, estimate(fold))
	}
	return all, others, nil
}

// independent returns the distribution with the mean and variance of each column, and no correlation.
func independent(x matrix, fallback func(j int, mean float64) float64) (g *gaussian, constant []bool) {
	n := x.columns
	g, constant = &gaussian{make([]float64, n), make([]float64, n), matrix{n, make([]float64, n*n)}}, make([]bool, n)
	for j := range n {
		g.mean[j], g.scale[j] = meanAndDeviation(x.column(j))
		// The second bound is the rounding error of a sum.
		if constant[j] = g.scale[j] <= max(1/magnitudeMax, 1e-9*math.Abs(g.mean[j])); constant[j] {
			g.scale[j] = fallback(j, g.mean[j])
		}
		g.precision.row(j)[j] = 1
	}
	return g, constant
}

func meanAndDeviation(values []float64) (mean, deviation float64) {
	var squares float64
	for i, v := range values {
		d := v - mean
		mean += d / float64(i+1)
		squares += d * (v - mean)
	}
	return mean, math.Sqrt(squares / float64(max(1, len(values))))
}

func countMissing(row []float64) (n int) {
	for _, v := range row {
		if math.IsNaN(v) {
			n++
		}
	}
	return n
}

func imputationRounds(x matrix) (int, error) {
	work := 0.0
	for i := range x.rows() {
		if missing := countMissing(x.row(i)); missing > 0 && missing < x.columns {
			work += float64(x.columns*x.columns + missing*missing*missing)
		}
	}
	switch {
	case work == 0:
		return 1, nil
	case 3*work > imputationWorkMax:
		return 0, errors.New("too many values are missing: leave out the sensors that report rarely, or choose a shorter period")
	}
	return int(min(roundsMax, imputationWorkMax/work)), nil
}

// expectedMoments returns the moments that the current estimate expects of the incomplete rows, standardized by start.
func expectedMoments(x matrix, start, current *gaussian) *moments {
	s, im := newMoments(x.columns), imputer{precision: current.precision}
	shift := start.standardize(matrix{x.columns, current.mean}).data
	for i := range x.rows() {
		if missing := countMissing(x.row(i)); missing == 0 || missing == x.columns {
			continue
		}
		z := current.standardize(x.slice(i, i+1)).data
		im.fill(z)
		addScaled(z, 1, shift)
		s.addRow(z)
		for a, j := range im.missing {
			for b, k := range im.missing[:a+1] {
				s.products.row(j)[k] += im.covariance.at(a, b)
			}
		}
	}
	return s
}

// gaussian returns the distribution of rows that were standardized by start.
func (s *moments) gaussian(start *gaussian, constant []bool) *gaussian {
	if s.count == 0 {
		return start
	}
	n := len(s.sum)
	g := &gaussian{slices.Clone(start.mean), start.scale, newMatrix(n, n)}
	for j := range n {
		g.mean[j] += start.scale[j] * s.sum[j] / s.count
		for k := range j + 1 {
			covariance := s.products.at(j, k)/s.count - s.sum[j]*s.sum[k]/(s.count*s.count)
			g.precision.row(j)[k], g.precision.row(k)[j] = covariance, covariance
		}
		g.precision.row(j)[j] += ridge
		if constant[j] {
			g.precision.row(j)[j]++
		}
	}
	invert(g.precision)
	for j := range n {
		for k := range j {
			g.precision.row(k)[j] = g.precision.at(j, k) // equal but for rounding
		}
	}
	return g
}
