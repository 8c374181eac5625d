package readings

import (
	"testing"

	"github.com/sluice-iot/sluice/telemetry"
)

func TestKeyUsedAgainIsRememberedFromItsLatestUse(t *testing.T) {
	var d dupKeys
	key := func(i int) (k telemetry.DupKey) {
		k[0], k[1], k[2], k[3] = 1, byte(i), byte(i>>8), byte(i>>16)
		return k
	}
	d.add(key(0))
	for i := 1; i < dupKeysMax; i++ {
		d.add(key(i))
	}
	d.add(key(0)) // pushes out its first place
	d.add(key(dupKeysMax))
	if !d.has(key(0)) || d.has(key(1)) {
		t.Fatalf("has(newest use) = %v, has(oldest) = %v, want true and false", d.has(key(0)), d.has(key(1)))
	}
}
