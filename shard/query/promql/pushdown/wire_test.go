package pushdown

import (
	"reflect"
	"testing"

	"github.com/prometheus/prometheus/model/labels"
)

// FuzzDecode checks that a message which decodes survives encoding, and that nothing panics.
func FuzzDecode(f *testing.F) {
	for _, seed := range [][]byte{
		(&ListRequest{Kind: ListLabelValues, Label: "site", Matchers: []*labels.Matcher{labels.MustNewMatcher(labels.MatchNotRegexp, "a", "b|c")}, Named: []string{"n"}, Since: -1, Cursor: 7}).Append(nil),
		(&ListResponse{Next: 3, Unlisted: "d", Strings: []string{"s"}, Devices: []Match{{"d", []labels.Label{{Name: "a", Value: "b"}}, []Sensor{{"x", true, 1, 2, nil}}, []string{"x{a=b}"}}}}).Append(nil),
		(&SampleRequest{Window{1, 2, 3, 4, true, true}, []Ref{{Device: "d", Sensor: "x"}}}).Append(nil),
		AppendSamples(nil, [][]Sample{{{-5, 1.5}}, {}}),
	} {
		for n := range len(seed) + 1 {
			f.Add(seed[:n])
		}
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		roundTrip(t, b, DecodeListRequest, (*ListRequest).Append)
		roundTrip(t, b, DecodeListResponse, (*ListResponse).Append)
		roundTrip(t, b, DecodeSampleRequest, (*SampleRequest).Append)
		roundTrip(t, b, DecodeSamples, func(page [][]Sample, b []byte) []byte { return AppendSamples(b, page) })
	})
}

func roundTrip[T any](t *testing.T, b []byte, decode func([]byte) (T, error), encode func(T, []byte) []byte) {
	first, err := decode(b)
	if err != nil {
		return
	}
	second, err := decode(encode(first, nil))
	if err != nil || !reflect.DeepEqual(encode(first, nil), encode(second, nil)) {
		t.Errorf("%x decodes as %+v, and after encoding as %+v, %v", b, first, second, err)
	}
}
