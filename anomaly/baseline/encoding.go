package baseline

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"math"
	"slices"

	"github.com/sluice-iot/sluice/internal/lib/format"
	"github.com/sluice-iot/sluice/internal/lib/wire"
)

const (
	magic   = "SLUICE-DETECTOR\n"
	version = 2 // version 1 lacks streaks
)

var (
	castagnoli = crc32.MakeTable(crc32.Castagnoli)
	errDamaged = errors.New("the file is truncated or damaged")
)

// Is reports whether data starts like an encoded Model of any version.
func Is(data []byte) bool { return bytes.HasPrefix(data, []byte(magic)) }

// IsFirstVersion reports whether data starts like a Model that every release with trained models can load.
func IsFirstVersion(data []byte) bool { return bytes.HasPrefix(data, []byte(magic+"\x01")) }

// MarshalBinary encodes the model as FORMAT.md describes. It never fails.
func (m *Model) MarshalBinary() ([]byte, error) {
	b := append([]byte(magic), version)
	for _, n := range []int{m.rows, m.outliers, m.longRows, len(m.sensors)} {
		b = wire.AppendUint(b, uint64(n))
	}
	for _, s := range m.sensors {
		b = wire.AppendFloat(wire.AppendBool(wire.AppendString(b, s.name), s.counter), s.jump)
	}
	b = wire.AppendUint(b, uint64(m.streakRows))
	for _, s := range m.sensors {
		b = wire.AppendFloat(wire.AppendFloat(b, s.lowest), s.highest)
	}
	for _, g := range []*gaussian{m.levels, m.changes} {
		for _, v := range slices.Concat(g.mean, g.scale, g.precision.data) {
			b = wire.AppendFloat(b, v)
		}
	}
	for _, l := range slices.Concat(m.limits...) {
		b = wire.AppendFloat(wire.AppendFloat(b, l.center), l.width)
	}
	return binary.LittleEndian.AppendUint32(b, crc32.Checksum(b, castagnoli)), nil
}

// Load decodes the result of MarshalBinary. The model does not refer to data.
func Load(data []byte) (*Model, error) {
	m, err := decode(data)
	if err != nil {
		return nil, fmt.Errorf("load detector: %w", err)
	}
	return m, nil
}

func decode(data []byte) (*Model, error) {
	if !Is(data) {
		return nil, errors.New("the file is not a trained detector")
	}
	end := len(data) - crc32.Size
	if end <= len(magic) {
		return nil, errDamaged
	}
	if err := format.Check("the detector", data[len(magic)], 1, version); err != nil {
		return nil, err
	}
	if binary.LittleEndian.Uint32(data[end:]) != crc32.Checksum(data[:end], castagnoli) {
		return nil, errDamaged
	}
	r := wire.NewReader(data[len(magic)+1 : end])
	count := func(limit int) int {
		n := r.Uint()
		if n > uint64(limit) {
			r.Fail()
			return 0
		}
		return int(n)
	}
	m := &Model{rows: count(ValuesMax), outliers: count(ValuesMax), longRows: count(longRowsMax)}
	for range count(SensorsMax) {
		m.sensors = append(m.sensors, sensor{name: r.String(), counter: r.Bool(), jump: r.Float()})
	}
	if checkNames(m.Sensors()) != nil || m.longRows > 0 && m.longRows < longRowsMin {
		return nil, errDamaged
	}
	if !IsFirstVersion(data) {
		m.streakRows = count(streakRowsMax)
		for j := range m.sensors {
			m.sensors[j].lowest, m.sensors[j].highest = r.Float(), r.Float()
		}
	}
	m.levels, m.changes = readGaussian(r, len(m.sensors)), readGaussian(r, len(m.sensors))
	for range m.checks() {
		m.limits = append(m.limits, readLimits(r, len(m.sensors)))
	}
	if r.Err() != nil || r.Len() > 0 {
		return nil, errDamaged
	}
	return m, nil
}

func readFloats(r *wire.Reader, n int, low, high float64) []float64 {
	values := make([]float64, n)
	for i := range values {
		if values[i] = r.Float(); math.IsNaN(values[i]) || values[i] < low || values[i] > high {
			r.Fail()
		}
	}
	return values
}

// readGaussian accepts only what training can produce, so that scores are finite.
func readGaussian(r *wire.Reader, n int) *gaussian {
	const magnitude, precision = 100 * magnitudeMax, 2 / ridge
	g := &gaussian{readFloats(r, n, -magnitude, magnitude), readFloats(r, n, 1/magnitude/100, magnitude), matrix{n, readFloats(r, n*n, -precision, precision)}}
	// The eigenvalues of the covariance are far below ValuesMax, so those of P are above its reciprocal.
	reduced := matrix{n, slices.Clone(g.precision.data)}
	for j := range n {
		reduced.row(j)[j] -= 1.0 / ValuesMax
		for k := range j {
			if g.precision.at(j, k) != g.precision.at(k, j) {
				r.Fail()
			}
		}
	}
	if !invert(reduced) {
		r.Fail()
	}
	return g
}

func readLimits(r *wire.Reader, n int) []limit {
	limits := make([]limit, n)
	for j := range limits {
		limits[j] = limit{readFloats(r, 1, 0, magnitudeMax)[0], readFloats(r, 1, 1.0/longRowsMax, math.Inf(1))[0]}
	}
	return limits
}
