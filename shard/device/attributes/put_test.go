package attributes

import (
	"bytes"
	"testing"

	"pgregory.net/rapid"

	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/telemetry"
)

func TestPutThatCannotBeReadChangesNothing(t *testing.T) {
	devices := device.NewRegistry()
	s := New(devices)
	body := func(p *Put) []byte { return p.Request()[3:] }
	good := body(&Put{Device: "d1", Attributes: []telemetry.Attribute{{Key: "k", Value: "a"}}})
	for n := range good {
		if _, err := s.Apply(device.At{Index: 1}, good[:n]); err == nil {
			t.Errorf("%d of %d bytes were taken", n, len(good))
		}
	}
	for _, bad := range []*Put{{Device: "d1", Attributes: []telemetry.Attribute{{Key: "\x00", Value: "a"}}}, {Device: "no device id"}} {
		if _, err := s.Apply(device.At{Index: 1}, body(bad)); err == nil {
			t.Error("attributes outside the bounds were taken")
		}
	}
	if devices.Devices.Len() != 0 {
		t.Fatal("a device was made")
	}
}

func TestPutReadsBackAsWritten(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		tags := rapid.Custom(func(t *rapid.T) Tags {
			return Tags{rapid.Bool().Draw(t, "given"), rapid.Bool().Draw(t, "any"), rapid.SliceOfN(rapid.Uint64(), 0, tagsMax).Draw(t, "revisions")}
		})
		p := &Put{Received: rapid.Int64().Draw(t, "received"), Device: "d1", Match: tags.Draw(t, "match"), NoneMatch: tags.Draw(t, "none")}
		for k, v := range rapid.MapOfN(rapid.StringMatching(`[a-z]{1,9}`), rapid.StringMatching(`[ -~]{0,9}`), 0, 9).Draw(t, "attributes") {
			p.Attributes = append(p.Attributes, telemetry.Attribute{Key: k, Value: v})
		}
		if err := p.Check(); err != nil {
			t.Fatal(err)
		}
		got, err := decodePut(p.Request()[3:])
		if err != nil || !bytes.Equal(got.Request(), p.Request()) {
			t.Fatalf("read back %+v, %v, want %+v", got, err, p)
		}
	})
}
