package devices

import (
	"context"
	"runtime"
	"sync/atomic"
	"time"

	"github.com/sluice-iot/sluice/broker"
	"github.com/sluice-iot/sluice/internal/auth/slowdown"
	"github.com/sluice-iot/sluice/shard/device/credentials"
)

// hashWaitMax is the expected wait above which a password is refused at once. Many clients give up after 5 s.
const hashWaitMax = 4 * time.Second

// hasher makes digests of passwords. Each takes some 50 ms, so that half of the cores at most do that, and a device that
// comes again with the same password, right or wrong, costs nothing.
type hasher struct {
	gate    *slowdown.Gate
	workers int
	cache   *digestCache

	pending   atomic.Int64 // checks that wait or run, without those of suspects
	meanNanos atomic.Int64 // moving average of the duration of a hash
}

func newHasher() *hasher {
	workers := max(1, runtime.GOMAXPROCS(0)/2)
	return &hasher{gate: slowdown.NewGate(workers), workers: workers, cache: newDigestCache(cachedDigestsMax)}
}

func errHasherBusy() error {
	return refuse("password not verified: too many checks are pending", "", "use device tokens, which are cheap to verify").as(broker.ErrUnavailable)
}

// shown returns the secret of a claim in the form in which it is compared.
func (h *hasher) shown(ctx context.Context, cluster string, w *claim) (credentials.Shown, error) {
	if credentials.IsToken(w.secret) {
		return credentials.OfToken(w.secret), nil
	}
	return h.compute(ctx, cacheKeyOf(cluster, w.device, w.secret), w, func() credentials.Digest {
		return credentials.OfPassword(cluster, w.device, w.secret).Digest
	})
}

// compute returns the cached result of a slow hash, or waits for a worker to compute it.
func (h *hasher) compute(ctx context.Context, key cacheKey, w *claim, hash func() credentials.Digest) (credentials.Shown, error) {
	if known, ok := h.cache.get(key); ok {
		return known, nil
	}
	var ahead int64
	if !w.suspect { // suspects go last, so they delay nobody
		ahead = (h.pending.Add(1) - 1) / int64(h.workers)
		defer h.pending.Add(-1)
	}
	if time.Duration(ahead*h.meanNanos.Load()) > hashWaitMax || h.gate.Enter(ctx, w.suspect) != nil {
		return credentials.Shown{}, errHasherBusy()
	}
	defer h.gate.Leave()
	if known, ok := h.cache.get(key); ok { // an earlier attempt of the client was ahead in the queue
		return known, nil
	}
	if ahead > 0 && w.abandoned != nil && w.abandoned() {
		return credentials.Shown{}, errHasherBusy()
	}
	began := time.Now()
	out := credentials.Shown{Method: credentials.Password, Digest: hash()}
	h.meanNanos.Add((int64(time.Since(began)) - h.meanNanos.Load()) / 4)
	h.cache.put(cachedDigest{key: key, digest: out.Digest, local: true})
	return out, nil
}
