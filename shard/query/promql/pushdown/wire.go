package pushdown

import (
	"fmt"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/sluice-iot/sluice/internal/lib/wire"
)

func appendList[T any](b []byte, list []T, appendItem func([]byte, T) []byte) []byte {
	b = wire.AppendUint(b, uint64(len(list)))
	for _, item := range list {
		b = appendItem(b, item)
	}
	return b
}

func readList[T any](in *wire.Reader, readItem func() T) (list []T) {
	for n := in.Count(1); n > 0 && in.Err() == nil; n-- {
		list = append(list, readItem())
	}
	return list
}

func appendPair(b []byte, first, second string) []byte {
	return wire.AppendString(wire.AppendString(b, first), second)
}

func decoded(what string, in *wire.Reader) error {
	if in.Err() != nil {
		return fmt.Errorf("decode %s: %w", what, in.Err())
	}
	return nil
}

// Append encodes the request.
func (r *ListRequest) Append(b []byte) []byte {
	b = wire.AppendString(append(b, byte(r.Kind)), r.Label)
	b = appendList(b, r.Matchers, func(b []byte, m *labels.Matcher) []byte { return appendPair(append(b, byte(m.Type)), m.Name, m.Value) })
	b = appendList(b, r.Named, wire.AppendString[string])
	return wire.AppendUint(wire.AppendInt(b, r.Since), uint64(r.Cursor))
}

// DecodeListRequest is the inverse of ListRequest.Append.
func DecodeListRequest(b []byte) (*ListRequest, error) {
	in := wire.NewReader(b)
	r := &ListRequest{Kind: Kind(in.Byte()), Label: in.String()}
	r.Matchers = readList(in, func() *labels.Matcher {
		m, err := labels.NewMatcher(labels.MatchType(in.Byte()), in.String(), in.String())
		if err != nil || m.Type > labels.MatchNotRegexp {
			in.Fail()
		}
		return m
	})
	r.Named, r.Since, r.Cursor = readList(in, in.String), in.Int(), uint32(in.Uint())
	if r.Kind > ListLabelValues {
		in.Fail()
	}
	return r, decoded("series request", in)
}

// Append encodes the response.
func (r *ListResponse) Append(b []byte) []byte {
	b = wire.AppendString(wire.AppendUint(b, uint64(r.Next)), r.Unlisted)
	b = appendList(b, r.Strings, wire.AppendString[string])
	b = appendList(b, r.Devices, func(b []byte, d Match) []byte {
		b = appendList(wire.AppendString(b, d.ID), d.Labels, func(b []byte, l labels.Label) []byte { return appendPair(b, l.Name, l.Value) })
		return appendList(b, d.Sensors, func(b []byte, s Sensor) []byte {
			return wire.AppendFloat(wire.AppendInt(wire.AppendBool(wire.AppendString(b, s.Name), s.Known), s.Time), s.Value)
		})
	})
	for _, d := range r.Devices {
		b = appendList(b, d.FullNames, wire.AppendString[string])
	}
	return b
}

// DecodeListResponse is the inverse of ListResponse.Append.
func DecodeListResponse(b []byte) (*ListResponse, error) {
	in := wire.NewReader(b)
	r := &ListResponse{Next: uint32(in.Uint()), Unlisted: in.String(), Strings: readList(in, in.String)}
	r.Devices = readList(in, func() Match {
		return Match{
			ID:      in.String(),
			Labels:  readList(in, func() labels.Label { return labels.Label{Name: in.String(), Value: in.String()} }),
			Sensors: readList(in, func() Sensor { return Sensor{Name: in.String(), Known: in.Bool(), Time: in.Int(), Value: in.Float()} }),
		}
	})
	for i := range r.Devices {
		r.Devices[i].FullNames = readList(in, in.String)
	}
	return r, decoded("series response", in)
}

// Append encodes the request.
func (r *SampleRequest) Append(b []byte) []byte {
	w := &r.Window
	for _, v := range []int64{w.From, w.To, w.Step, w.Lookback} {
		b = wire.AppendInt(b, v)
	}
	b = wire.AppendBool(wire.AppendBool(b, w.Adaptive), w.Lookahead)
	return appendList(b, r.Series, func(b []byte, ref Ref) []byte { return appendPair(b, ref.Device, ref.Sensor) })
}

// DecodeSampleRequest is the inverse of SampleRequest.Append.
func DecodeSampleRequest(b []byte) (*SampleRequest, error) {
	in := wire.NewReader(b)
	r := &SampleRequest{Window: Window{From: in.Int(), To: in.Int(), Step: in.Int(), Lookback: in.Int(), Adaptive: in.Bool(), Lookahead: in.Bool()}}
	r.Series = readList(in, func() Ref { return Ref{Device: in.String(), Sensor: in.String()} })
	return r, decoded("sample request", in)
}

// sampleBytesMax is the size of an encoded sample whose time is within a year of the previous one.
const sampleBytesMax = 14

// AppendSamples encodes the response to a SampleRequest.
func AppendSamples(b []byte, page [][]Sample) []byte {
	var data []byte
	return appendList(b, page, func(b []byte, samples []Sample) []byte {
		data = data[:0]
		previous := int64(0)
		for _, s := range samples {
			data = wire.AppendFloat(wire.AppendInt(data, s.Time-previous), s.Value)
			previous = s.Time
		}
		return wire.AppendString(wire.AppendUint(b, uint64(len(samples))), data)
	})
}

// DecodeSamples is the inverse of AppendSamples.
func DecodeSamples(b []byte) ([][]Sample, error) {
	in := wire.NewReader(b)
	page := readList(in, func() []Sample {
		samples := make([]Sample, in.Count(9))
		data := wire.NewReader(in.Blob())
		previous := int64(0)
		for i := range samples {
			samples[i] = Sample{previous + data.Int(), data.Float()}
			previous = samples[i].Time
		}
		if data.Err() != nil {
			in.Fail()
		}
		return samples
	})
	return page, decoded("sample response", in)
}
