package transcode

import (
	"encoding/hex"
	"testing"
)

func TestCBORNumbersKeepTheirPrecision(t *testing.T) {
	for payload, want := range map[string]string{
		"a16176fa4101999a":             `{"v":8.1}`,
		"a16176fb41d0000020000000":     `{"v":1073741952}`,
		"a16176fa4e800001":             `{"v":1073741952}`,
		"a16176fb4020333340000000":     `{"v":8.100000381469727}`,
		"9f42fa41fa4101999af93e00ff":   `["+kE=",8.1,1.5]`,
		"8319fa41fa7fc00000fac101999a": `[64065,null,-8.1]`,
	} {
		b, _ := hex.DecodeString(payload)
		if got, err := CBOR(b); string(got) != want || err != nil {
			t.Errorf("%s: got %s and %v, want %s", payload, got, err, want)
		}
	}
}

func FuzzCBORFloats(f *testing.F) {
	f.Add([]byte("\x9f\x5f\x42\xfa\x41\xff\xfa\x41\x01\x99\x9a\xff"))
	f.Fuzz(func(_ *testing.T, payload []byte) { _, _ = CBOR(payload) })
}
