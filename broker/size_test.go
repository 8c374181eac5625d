package broker

import (
	"testing"
	"unsafe"
)

// TestAConnectionStaysSmall: a node has very many that are idle. The bounds are sizes in which Go allocates, for
// the connection without and with its login, less the header of an object of that size.
func TestAConnectionStaysSmall(t *testing.T) {
	t.Parallel()
	if c, s := unsafe.Sizeof(conn{}), unsafe.Sizeof(live{}); c-unsafe.Sizeof(login{}) > 640 || c > 768-8 || s > 320 {
		t.Errorf("a connection takes %d bytes and its session %d: what most of them do not need belongs behind a pointer", c, s)
	}
}
