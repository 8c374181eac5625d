package sensor

import (
	"testing"

	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/filter"
)

type namedDevice struct {
	filter.Device
	id string
}

func (d namedDevice) ID() string { return d.id }

func TestSummariesAgreeWithTheDeclarationOfEachDevice(t *testing.T) {
	documents := []string{
		`{"sensor":"*","min":0}`,
		`{"sensor":"a","max":5,"min_change":2,"error_codes":[3]}`,
		`{"sensor":"a","devices":"id = \"x\""}`,
		`{"sensor":"*","devices":"id = \"y\"","type":"state","min":2,"error_codes":[4]}`,
	}
	devices := device.NewRegistry()
	s := NewState(devices, nil, func(dev uint32) filter.Device { return namedDevice{id: devices.Devices.Peek(dev).ID} })
	for subset := range 1 << len(documents) {
		texts := map[string]string{}
		for i, text := range documents {
			if subset>>i&1 != 0 {
				texts[text] = text
			}
		}
		s.Replace(texts)
		for _, key := range []string{"xa", "xb", "ya", "yb", "za", "zb"} {
			series := &device.Series{Device: devices.Add(key[:1], 1), Sensor: devices.Number(key[1:])}
			want := s.Of(series.Device, key[1:])
			low, high, declared := s.Range(series)
			if got := (valueRange{low, high, declared}); got != want.valueRange() || s.MinChange(series) != want.minChange() {
				t.Errorf("%s with %v: range %v and change %v, want %+v", key, texts, got, s.MinChange(series), want)
			}
			for x := -1.0; x < 7; x++ {
				if s.Allows(series, x) != want.Allows(x) || s.IsErrorCode(series, x) != want.hasCode(x, x) {
					t.Errorf("%s with %v: %v is not judged by %+v", key, texts, x, want)
				}
			}
		}
	}
}
