package baseline

import (
	"math"
	"slices"
)

// A gaussian is a multivariate normal distribution. A row x is standardized as z = (x - mean) / scale.
type gaussian struct {
	mean, scale []float64
	precision   matrix // P, the inverse of the covariance of z
}

// deviationMax bounds z, and so every score.
const deviationMax = 1e9

// standardize returns z for each row.
func (g *gaussian) standardize(x matrix) matrix {
	z := matrix{x.columns, make([]float64, len(x.data))}
	for i := range x.rows() {
		out := z.row(i)
		for j, v := range x.row(i) {
			out[j] = clamp((v-g.mean[j])/g.scale[j], deviationMax)
		}
	}
	return z
}

// residuals returns how far each standardized value lies from its prediction by the rest of its row, in standard
// deviations of that prediction: (Pz)ⱼ / √Pⱼⱼ.
func (g *gaussian) residuals(z matrix) matrix {
	r, row, im := matrix{z.columns, make([]float64, len(z.data))}, make([]float64, z.columns), imputer{precision: g.precision}
	factors := g.residualFactors()
	for i := range z.rows() {
		copy(row, z.row(i))
		im.fill(row)
		out := r.row(i)
		multiply(out, g.precision, row)
		for j, v := range z.row(i) {
			if out[j] *= factors[j]; math.IsNaN(v) {
				out[j] = v
			}
		}
	}
	return r
}

// couplings returns Pⱼₖ / √(PⱼⱼPₖₖ): the part of the residual of a faulty sensor k that appears in that of sensor j.
func (g *gaussian) couplings() matrix {
	c, factors := matrix{len(g.mean), slices.Clone(g.precision.data)}, g.residualFactors()
	for j, factor := range factors {
		for k := range factors {
			c.row(j)[k] *= factor * factors[k]
		}
	}
	return c
}

func (g *gaussian) residualFactors() []float64 {
	factors := make([]float64, len(g.mean))
	for j := range factors {
		factors[j] = 1 / math.Sqrt(g.precision.at(j, j))
	}
	return factors
}

// An imputer replaces missing standardized values by their expectation, given the rest of the row.
type imputer struct {
	precision matrix

	missing    []int  // in the latest row
	covariance matrix // of those values, given the rest
	scratch    []int
}

func (im *imputer) fill(z []float64) {
	im.scratch = im.scratch[:0]
	for j, v := range z {
		if math.IsNaN(v) {
			z[j], im.scratch = 0, append(im.scratch, j)
		}
	}
	if len(im.scratch) == 0 || len(im.scratch) == len(z) {
		return
	}
	if !slices.Equal(im.scratch, im.missing) {
		im.missing = slices.Clone(im.scratch)
		im.covariance = matrix{len(im.missing), nil}
		for _, j := range im.missing {
			for _, k := range im.missing {
				im.covariance.data = append(im.covariance.data, im.precision.at(j, k))
			}
		}
		invert(im.covariance)
	}
	pull := make([]float64, len(im.missing))
	for i, j := range im.missing {
		pull[i] = dot(im.precision.row(j), z)
	}
	for i, j := range im.missing {
		z[j] = -dot(im.covariance.row(i), pull)
	}
}
