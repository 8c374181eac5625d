package devices

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"strconv"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/broker"
	"github.com/sluice-iot/sluice/cluster/mux"
	"github.com/sluice-iot/sluice/cluster/noderpc"
	"github.com/sluice-iot/sluice/internal/lib/secretbox"
)

// loopback connects nodes in one process, and records their responses.
type loopback struct {
	self     string
	handlers map[string]mux.Handler
	traffic  *bytes.Buffer
}

func (l loopback) Self() string                     { return l.self }
func (l loopback) Handle(_ mux.Kind, h mux.Handler) { l.handlers[l.self] = h }

func (l loopback) Call(_ context.Context, peer string, _ mux.Kind, _ uint32, body []byte) (response []byte, err error) {
	done := make(chan struct{})
	l.handlers[peer](l.self, 0, body, func(b []byte, e error) {
		response, err = b, e
		close(done)
	})
	<-done
	l.traffic.Write(response)
	return response, err
}

func TestPasswordDigestsSurviveARollingRestart(t *testing.T) {
	logger := slog.New(slog.DiscardHandler)
	network := loopback{handlers: map[string]mux.Handler{}, traffic: &bytes.Buffer{}}
	boot := func(name, secret string) *DigestSharer {
		network.self = name
		return NewDigestSharer(logger, &Login{hasher: newHasher()}, noderpc.New(logger, network), secretbox.Keyring{secret})
	}
	fan := &claim{device: "fan", secret: "hunter2"}
	want, _ := boot("a", "s").login.hasher.shown(t.Context(), "c", fan)
	if err := boot("b", "s").copyFrom(t.Context(), "a"); err != nil {
		t.Fatal(err)
	}
	var sent digestsResponse
	if err := json.Unmarshal(network.traffic.Bytes(), &sent); err != nil {
		t.Fatal(err)
	}
	if page, err := (secretbox.Keyring{"s"}).Open(sent.Page); err != nil || bytes.Contains(page, want.Digest[:]) {
		t.Errorf("the cluster secret alone decrypts recorded traffic (%v)", err)
	}
	restarted := boot("a", "s")
	if err := restarted.copyFrom(t.Context(), "b"); err != nil {
		t.Fatal(err)
	}
	h := restarted.login.hasher
	if got, err := h.shown(t.Context(), "c", fan); err != nil || got != want || h.meanNanos.Load() != 0 {
		t.Errorf("got %v, %v after hashing for %d ns; want %v without a hash", got, err, h.meanNanos.Load(), want)
	}
	if got, _ := h.shown(t.Context(), "c", &claim{device: "fan", secret: "wrong"}); got == want {
		t.Error("a wrong password has the digest of the right one")
	}
	if err := boot("x", "other").copyFrom(t.Context(), "b"); err == nil {
		t.Error("a node with another secret copied the digests")
	}
}

func TestAFullDigestCacheKeepsAndPagesItsLatestEntries(t *testing.T) {
	const capacity = pageDigestsMax + 10
	from := newDigestCache(capacity)
	to := newDigestCache(2 * capacity)
	key := func(i int) cacheKey { return cacheKeyOf("c", strconv.Itoa(i), "p") }
	for i := range capacity + 5 {
		from.put(cachedDigest{key: key(i), local: i != 7})
	}
	position := cachePosition{Cache: from.id + 1, Next: 99} // of an earlier process
	for more := true; more; {
		var page []byte
		page, position, more = from.page(position, false)
		to.putPage(page)
	}
	for i := range capacity + 5 {
		if _, ok := to.get(key(i)); ok != (i >= 5 && i != 7) {
			t.Errorf("entry %d was copied: %v", i, ok)
		}
	}
}

func TestHopelessPasswordChecksCostNoHash(t *testing.T) {
	for name, c := range map[string]struct {
		ahead int64
		left  bool
	}{"long queue": {100, false}, "client has left": {1, true}} {
		h := newHasher()
		h.meanNanos.Store(int64(100 * time.Millisecond))
		h.pending.Store(c.ahead * int64(h.workers))
		_, err := h.shown(t.Context(), "c", &claim{device: "fan", secret: "p", abandoned: func() bool { return c.left }})
		if !errors.Is(err, broker.ErrUnavailable) || h.cache.added != 0 {
			t.Errorf("%s: %v after %d hashes, want a refusal without any", name, err, h.cache.added)
		}
	}
}
