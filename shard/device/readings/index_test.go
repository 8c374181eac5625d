package readings

import "testing"

func TestOnlyResendsMakeTheIndexExact(t *testing.T) {
	const messages = 4000
	for name, timeOf := range map[string]func(i int64) int64{
		"two per timestamp": func(i int64) int64 { return epoch2026 + i/2*second },
		"backwards":         func(i int64) int64 { return epoch2026 - i*second },
		"stopped clock":     func(int64) int64 { return epoch2026 },
	} {
		var c codec
		var w window
		for _, resent := range []bool{false, true} {
			for i := range int64(messages) {
				m := message{time: timeOf(i), received: epoch2026, readings: []reading{{column{salt: 1}, i}}}
				if got := w.repeated(&c, m.time, []uint64{m.readings[0].identity()}, make([]bool, 1)); got != resent {
					t.Fatalf("%s: message %d is repeated: %t, want %t", name, i, got, resent)
				}
				if !resent {
					w.push(&c, &m, false)
				}
			}
			if exact := w.index.exact != nil; exact != resent {
				t.Errorf("%s: exact index: %t, want %t", name, exact, resent)
			}
		}
	}
}
