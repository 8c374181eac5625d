package parquet

import (
	"errors"
	"math"
	"math/bits"

	"github.com/zeebo/xxh3"

	"github.com/sluice-iot/sluice/telemetry"
)

// errRowSum reports that a merged file would not have the rows that its inputs were written with.
var errRowSum = errors.New("the merged rows do not match the checksums of the inputs")

// rowSum is a checksum of rows that does not depend on their order, so that of a merged file is the sum of those of its
// inputs. FORMAT.md defines it.
type rowSum struct {
	sum     uint64
	sensors []uint64 // hashes of the names
}

func (s *rowSum) setSensors(names []string) {
	s.sensors = resized(s.sensors, len(names))
	for i, name := range names {
		s.sensors[i] = xxh3.HashString(name)
	}
}

func (s *rowSum) add(devices []string, rows []telemetry.Row) {
	var device, sum uint64
	for i := range rows {
		r := &rows[i]
		if i == 0 || r.Device != rows[i-1].Device {
			device = xxh3.HashString(devices[r.Device])
		}
		sensor := s.sensors[r.Sensor]
		reading := foldedProduct(device^uint64(r.Time), sensor^math.Float64bits(r.Value))
		sum += foldedProduct(reading^uint64(r.Received), sensor^uint64(math.Float32bits(r.Score))<<8^uint64(r.Quality))
	}
	s.sum += sum
}

func foldedProduct(a, b uint64) uint64 {
	high, low := bits.Mul64(a, b)
	return high ^ low
}
