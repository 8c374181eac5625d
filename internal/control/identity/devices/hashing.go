package devices

import (
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"runtime"
	"sync"

	"github.com/sluice-iot/sluice/auth/slowdown"
	"github.com/sluice-iot/sluice/broker"
	"github.com/sluice-iot/sluice/device/credentials"
)

// hasher makes digests of passwords. Each takes some 50 ms, so that half of the cores at most do that, and a device that
// comes again with the same password, right or wrong, costs nothing.
type hasher struct {
	gate   *slowdown.Gate
	secret [32]byte // of this process

	mu    sync.Mutex
	known map[[32]byte]credentials.Shown // by a fast, keyed hash
}

// hashesMax is how many passwords are remembered, some 100 bytes each; beyond it, any of them is forgotten.
const hashesMax = 100_000

func newHasher() *hasher {
	h := &hasher{gate: slowdown.NewGate(max(1, runtime.GOMAXPROCS(0)/2)), known: map[[32]byte]credentials.Shown{}}
	_, _ = rand.Read(h.secret[:]) // never fails
	return h
}

// shown is a secret of a device, as it is compared. suspect says that its address has shown bad ones again and again:
// others come first.
func (h *hasher) shown(ctx context.Context, cluster, device, secret string, suspect bool) (credentials.Shown, error) {
	if credentials.IsToken(secret) {
		return credentials.OfToken(secret), nil
	}
	mac := hmac.New(sha256.New, h.secret[:])
	fmt.Fprintf(mac, "%s\x00%s\x00%s", cluster, device, secret)
	key := [32]byte(mac.Sum(nil))
	h.mu.Lock()
	known, ok := h.known[key]
	h.mu.Unlock()
	if ok {
		return known, nil
	}
	if err := h.gate.Enter(ctx, suspect); err != nil {
		return credentials.Shown{}, refuse("password not verified: too many checks are pending", "", "use device tokens, which are cheap to verify").as(broker.ErrUnavailable)
	}
	defer h.gate.Leave()
	out := credentials.OfPassword(cluster, device, secret)
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.known) >= hashesMax {
		for other := range h.known {
			delete(h.known, other)
			break
		}
	}
	h.known[key] = out
	return out, nil
}
