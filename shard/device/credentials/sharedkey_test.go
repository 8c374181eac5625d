package credentials

import (
	"bytes"
	"fmt"
	"sync"
	"testing"

	"github.com/sluice-iot/sluice/shard/device"
)

func TestPlainKeysAreSearchedOnlyWhileThereMayBeOne(t *testing.T) {
	s, lock := New(func(device.At, string) {}), &sync.Mutex{}
	for i := range 1000 {
		id := fmt.Sprint("d", i)
		apply(t, s, uint64(i+1), second, Change{Add, id, certificate(id)})
	}
	if allocations := testing.AllocsPerRun(1, func() { s.plainKeys(lock) }); allocations > 10 {
		t.Errorf("a repeated search makes %.0f allocations, so it reads the accounts again", allocations)
	}

	key := OfSharedKey("meter", bytes.Repeat([]byte{1}, SharedKeyBytesMin))
	apply(t, s, 2000, second, Change{Add, "meter", key})
	for range 2 {
		if changes := s.plainKeys(lock); len(changes) != 1 || changes[0].Device != "meter" {
			t.Fatalf("got %v, want the key of meter", changes)
		}
	}
	key.Key = bytes.Repeat([]byte{2}, SharedKeyBytesMax+1)
	apply(t, s, 2001, second, Change{Encrypt, "meter", key})
	if changes := s.plainKeys(lock); len(changes) != 0 {
		t.Errorf("got %v after the encryption, want none", changes)
	}
}
