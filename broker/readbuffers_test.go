package broker

import (
	"bytes"
	"testing"
)

func TestAReadBufferGrowsWithItsContentAndAtMostFourfold(t *testing.T) {
	t.Parallel()
	r := readBuffers{size: 16}
	var want []byte
	b := r.get()
	for i := range 5000 {
		if len(b) == cap(b) {
			if b = r.grow(b); cap(b) == len(b) || cap(b) > 4*len(b) {
				t.Fatalf("%d bytes get a buffer of %d", len(b), cap(b))
			}
			clear(r.get()[:r.size]) // what was given back belongs to others
		}
		b, want = append(b, byte(i)), append(want, byte(i))
	}
	if !bytes.Equal(b, want) {
		t.Error("the content has changed")
	}
}
