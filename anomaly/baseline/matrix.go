package baseline

import (
	"math"
	"slices"
)

// A matrix has a column for each sensor. NaN is a missing value.
type matrix struct {
	columns int
	data    []float64
}

func newMatrix(rows, columns int) matrix {
	x := matrix{columns, make([]float64, rows*columns)}
	for i := range x.data {
		x.data[i] = math.NaN()
	}
	return x
}

func (x matrix) rows() int           { return len(x.data) / x.columns }
func (x matrix) row(i int) []float64 { return x.data[i*x.columns : (i+1)*x.columns] }
func (x matrix) at(i, j int) float64 { return x.data[i*x.columns+j] }
func (x matrix) slice(from, to int) matrix {
	return matrix{x.columns, x.data[from*x.columns : to*x.columns]}
}

// tail returns at most the last n rows.
func (x matrix) tail(n int) matrix { return x.slice(max(0, x.rows()-n), x.rows()) }

// without returns a copy of x in which some sensors are missing.
func (x matrix) without(sensors []int) matrix {
	y := matrix{x.columns, slices.Clone(x.data)}
	for i := range y.rows() {
		for _, j := range sensors {
			y.row(i)[j] = math.NaN()
		}
	}
	return y
}

// column returns the values that are not missing.
func (x matrix) column(j int) (values []float64) {
	for i := j; i < len(x.data); i += x.columns {
		if !math.IsNaN(x.data[i]) {
			values = append(values, x.data[i])
		}
	}
	return values
}

// differences returns each row minus the one before it. The first row is missing.
func (x matrix) differences() matrix {
	d := newMatrix(x.rows(), x.columns)
	for i := x.columns; i < len(x.data); i++ {
		d.data[i] = x.data[i] - x.data[i-x.columns]
	}
	return d
}

// invert inverts a symmetric matrix in place by Gauss-Jordan elimination, and reports whether it was positive definite.
func invert(a matrix) (definite bool) {
	definite = true
	for k := range a.columns {
		pivotRow := a.row(k)
		pivot := pivotRow[k]
		definite = definite && pivot > 0
		pivotRow[k] = 1
		for j := range pivotRow {
			pivotRow[j] /= pivot
		}
		for i := range a.columns {
			if row := a.row(i); i != k {
				factor := row[k]
				row[k] = 0
				addScaled(row, -factor, pivotRow)
			}
		}
	}
	return definite
}

func dot(a, b []float64) (sum float64) {
	b = b[:len(a)]
	for i, v := range a {
		sum += v * b[i]
	}
	return sum
}

// multiply sets out to a·x. Four rows at a time let their additions overlap in the CPU.
func multiply(out []float64, a matrix, x []float64) {
	j := 0
	for ; j+4 <= len(out); j += 4 {
		var s0, s1, s2, s3 float64
		r0, r1, r2, r3 := a.row(j)[:len(x)], a.row(j + 1)[:len(x)], a.row(j + 2)[:len(x)], a.row(j + 3)[:len(x)]
		for k, v := range x {
			s0, s1, s2, s3 = s0+r0[k]*v, s1+r1[k]*v, s2+r2[k]*v, s3+r3[k]*v
		}
		out[j], out[j+1], out[j+2], out[j+3] = s0, s1, s2, s3
	}
	for ; j < len(out); j++ {
		out[j] = dot(a.row(j), x)
	}
}

func addScaled(sum []float64, factor float64, x []float64) {
	sum = sum[:len(x)]
	for i, v := range x {
		sum[i] += factor * v
	}
}
