package anomaly

import "math"

// A magnitude is the binary logarithm of an absolute value, in 16 bits. Ratios become differences of integers, which are cheap
// and equal on every CPU. One unit is 0.27 %, and the magnitude of 0 is 0.
const (
	octave       = 256 // a factor of two
	magnitudeOne = 127 * octave
	magnitudeMax = 250 * octave // about 1e37
)

var logTable, expTable = func() (logs [octave]uint8, exps [octave]uint32) {
	for i := range logs {
		logs[i] = uint8(mul(ln(float64(octave+i)/octave), octave/math.Ln2) + 0.5)
		exps[i] = math.Float32bits(float32(exp(mul(float64(i), math.Ln2/octave)))) & (1<<23 - 1)
	}
	return logs, exps
}()

func magnitude[F float32 | float64](x F) int {
	bits := math.Float32bits(float32(x))
	return int(uint8(bits>>23))*octave + int(logTable[uint8(bits>>15)])
}

// valueOf is the inverse of magnitude.
func valueOf(m int) float64 {
	m = min(max(m, octave), magnitudeMax)
	return float64(math.Float32frombits(uint32(m>>8)<<23 | expTable[uint8(m)]))
}

func stored(m int) uint16 { return uint16(min(max(m, 0), magnitudeMax)) }

// part multiplies by a share in 1/256.
func part(m, share int) int { return m * share >> 8 }

// higher is max without a branch. The compiler branches on a max whose result indexes a table, as in valueOf, and the CPU cannot
// predict that from one series to the next.
func higher(a, b int) int { return a - (a-b)&((a-b)>>31) }
