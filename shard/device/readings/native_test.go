package readings

import (
	"testing"

	"github.com/sluice-iot/sluice/internal/lib/wire"
)

// FuzzNativeWindow uses any window that the decoder accepts.
func FuzzNativeWindow(f *testing.F) {
	push := func(w *window, c *codec, from, to int64) {
		for i := from; i < to; i++ {
			readings := []reading{{column{1, 1}, i % 7}, {column{2, 0}, i * i}}
			w.push(c, &message{epoch2026 + i*10*second, epoch2026 + i*10*second, readings[:1+i%3%2]}, false)
		}
	}
	for _, messages := range []int64{0, 1, 20, 100} {
		var w window
		var c codec
		push(&w, &c, 0, messages)
		f.Add(w.appendNative(appendShapes(nil, c.shapes)))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		var w window
		var c codec
		if in := wire.NewReader(data); c.readShapes(in) != nil || w.readNative(&c, in) != nil {
			return
		}
		w.append(nil, &scan{}, c.shapes)
		push(&w, &c, 100, 170)
		if id := (reading{column{1, 1}, 169 % 7}).identity(); !w.repeated(&c, epoch2026+1690*second, []uint64{id}, make([]bool, 1)) {
			t.Error("the latest reading is not in the window")
		}
	})
}
