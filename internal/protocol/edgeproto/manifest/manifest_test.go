package manifest

import (
	"reflect"
	"testing"

	"github.com/sluice-iot/sluice/internal/protocol/edgeproto"
)

func TestAnalyticsRoundTrip(t *testing.T) {
	want := edgeproto.Analytics{
		Scope: edgeproto.Devices{"a*"}, Rules: map[string]string{"r": "x"}, Devices: map[string]edgeproto.DeviceSettings{"a": {Muted: true}},
		Models: []edgeproto.Model{{Name: "m", Version: 1, File: []byte{0xff}}, {Name: "m", Version: 2}},
	}
	files, _ := SplitAnalytics(want)
	if got, err := JoinAnalytics(files); err != nil || !reflect.DeepEqual(got, want) || files["m/1"] != "\xff" {
		t.Errorf("got %+v, %v from %q", got, err, files)
	}
}

func TestShadowKeepsTheConfigBesideInvalidFields(t *testing.T) {
	s := ParseShadow([]byte(`{"reported":{"failures":[1]},"desired":{"digests":1,"retry":2,"config":{"b":10000000000,"a":"<"}}}`))
	if got := s.ConfigText(); got != "{\n  \"a\": \"<\",\n  \"b\": 10000000000\n}\n" || s.Target().Retry == "" {
		t.Errorf("got %q, %+v", got, s.Target())
	}
}

func FuzzDecodeChunk(f *testing.F) {
	f.Add(EncodeChunk(Fetch{Digest("blob"), 1}, "blob"))
	f.Add(EncodeChunk(Fetch{Offset: 1 << 63}, ""))
	f.Add([]byte{0x7f})
	f.Fuzz(func(t *testing.T, payload []byte) {
		if c, err := DecodeChunk(payload); err == nil && (c.Size > PartBytesMax || len(c.Data) > edgeproto.FrameBytes) {
			t.Errorf("%d of %d bytes exceed the limits", len(c.Data), c.Size)
		}
	})
}
