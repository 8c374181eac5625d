package termsafe

import (
	"encoding/json"
	"strings"
	"testing"
)

func TestEscapesAlsoAcrossWrites(t *testing.T) {
	for in, want := range map[string]string{
		"21 °C\t温度\n":        "21 °C\t温度\n",
		"\x1b]0;title\a":     `\u001b]0;title\u0007`,
		"a\rb\b\x7f\u009b2J": `a\u000db\u0008\u007f\u009b2J`,
		"\u202eabc\u2066":    `\u202eabc\u2066`,
		"\x9b\xe2\x80.":      `\x9b\xe2\x80.`,
		"\U000e0041":         `\udb40\udc41`,
	} {
		var bytewise strings.Builder
		w := NewWriter(&bytewise)
		for _, c := range []byte(in) {
			if _, err := w.Write([]byte{c}); err != nil {
				t.Fatal(err)
			}
		}
		if got := Escape(in); got != want || bytewise.String() != want {
			t.Errorf("%q becomes %q, and %q byte by byte, want %q", in, got, &bytewise, want)
		}
	}
}

func TestEscapedJSONKeepsItsValue(t *testing.T) {
	const want = "\\\u202e\u009b\x7f\U000e0041\x1b"
	text, err := json.Marshal(want)
	if err != nil {
		t.Fatal(err)
	}
	var got string
	if err := json.Unmarshal([]byte(Escape(string(text))), &got); err != nil || got != want {
		t.Errorf("%q, %v, want %q", got, err, want)
	}
}
