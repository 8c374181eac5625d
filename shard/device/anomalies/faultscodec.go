package anomalies

import (
	"fmt"
	"math"
	"time"

	"github.com/sluice-iot/sluice/anomaly"
	"github.com/sluice-iot/sluice/internal/lib/wire"
)

// encodeFaults returns the section that VersionTracked adds, or nil in a replay without fault keys.
func (s *State) encodeFaults() []byte {
	if s.replaysWithoutFaultKeys() {
		return nil
	}
	b := wire.AppendInt(nil, s.endAfter.Microseconds())
	for a := range s.alerts.in(numbered) {
		if a.fault != 0 {
			b = wire.AppendUint(wire.AppendUint(b, a.number), uint64(a.fault))
		}
	}
	return b
}

func (s *State) decodeFaults(in *wire.Reader) error {
	if err := s.setEndAfter(time.Duration(in.Int()) * time.Microsecond); err != nil {
		return err
	}
	for in.Len() > 0 && in.Err() == nil {
		number, key := in.Uint(), in.Uint()
		a := s.alerts.at(number)
		if a == nil || key == 0 || key > math.MaxUint32 {
			return fmt.Errorf("invalid key %d of anomaly %d", key, number)
		}
		a.fault = anomaly.AlertKey(key)
	}
	return in.Err()
}
