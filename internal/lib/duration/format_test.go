package duration

import "testing"

func TestFormatIsReadBack(t *testing.T) {
	for text, approximate := range map[string]string{"0s": "0s", "1.5ms": "1.5ms", "10m": "10m", "1m30.4s": "1m30s", "48h": "48h", "42h40m10s": "42h40m", "7d": "7d", "5d3h10m": "5d3h"} {
		if d, err := Parse(text); err != nil || Format(d) != text || Approximate(d) != approximate {
			t.Errorf("%s is written as %s, approximately %s: %v", text, Format(d), Approximate(d), err)
		}
	}
}
