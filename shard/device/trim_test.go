package device

import "testing"

func TestTrimmedChunksStayIndependent(t *testing.T) {
	var c Column[int]
	for range 3 * chunkValues {
		c.Add()
	}
	*c.At(1) = 7
	c.Trim()
	*c.At(chunkValues) = 8
	got := [...]int{*c.Peek(1), *c.Peek(chunkValues), *c.Peek(2 * chunkValues)}
	if want := [...]int{7, 8, 0}; got != want || c.chunks[2] != c.zeros {
		t.Errorf("values %v, want %v; last chunk freed: %v", got, want, c.chunks[2] == c.zeros)
	}
}
