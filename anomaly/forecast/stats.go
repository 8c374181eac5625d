package forecast

// mean returns 0 for no values.
func mean(values []float64) float64 {
	sum := 0.0
	for _, v := range values {
		sum += v
	}
	return sum / float64(max(len(values), 1))
}

// quantile interpolates between sorted values, of which there is at least one.
func quantile(sorted []float64, q float64) float64 {
	position := q * float64(len(sorted)-1)
	i := int(position)
	if i+1 >= len(sorted) {
		return sorted[i]
	}
	return sorted[i] + (sorted[i+1]-sorted[i])*(position-float64(i))
}

// fitLine returns the least-squares line through equally spaced values, as its value at the last one and its slope.
func fitLine(y []float64) (level, slope float64) {
	n, middle := float64(len(y)), float64(len(y)-1)/2
	level = mean(y)
	if len(y) < 2 {
		return level, 0
	}
	for i, v := range y {
		slope += (float64(i) - middle) * (v - level)
	}
	slope /= n * (n*n - 1) / 12
	return level + slope*middle, slope
}

func matrix(rows, columns int) [][]float64 {
	out, cells := make([][]float64, rows), make([]float64, rows*columns)
	for i := range out {
		out[i] = cells[i*columns:][:columns]
	}
	return out
}
