package webhook

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/obs"
)

// cache has the last answers. When it is full, any of them is forgotten.
type cache struct {
	secret [32]byte

	mu    sync.Mutex
	by    map[[32]byte]*entry
	bytes int
}

type entry struct {
	answer Answer
	err    error
	fresh  time.Time // nobody is asked before
	until  time.Time // it counts while the function is away
}

const (
	cacheBytesMax = 64 << 20 // some 50,000 clients with policies of 1 KiB
	entryBytes    = 200      // without policies
)

func (e *entry) bytes() int {
	n := entryBytes + len(e.answer.Principal)
	for _, p := range e.answer.Policies {
		n += len(p)
	}
	return n
}

func newCache() *cache {
	c := &cache{by: map[[32]byte]*entry{}}
	_, _ = rand.Read(c.secret[:]) // never fails
	return c
}

// key stands for all that the function would be told.
func (c *cache) key(l *Login, web *httpData) (out [32]byte) {
	h := hmac.New(sha256.New, c.secret[:])
	parts := []string{l.Client, l.User, string(l.Password), strconv.FormatBool(l.TLS), l.ServerName}
	if web != nil {
		parts = append(parts, web.QueryString)
		for _, key := range slices.Sorted(maps.Keys(web.Headers)) {
			parts = append(parts, key, web.Headers[key])
		}
	}
	for _, part := range parts {
		var n [8]byte
		binary.BigEndian.PutUint64(n[:], uint64(len(part)))
		h.Write(n[:])
		h.Write([]byte(part))
	}
	h.Sum(out[:0])
	return out
}

// find returns nil for what is not known, or too old for anything.
func (c *cache) find(key [32]byte, now time.Time) (e *entry, fresh bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	e = c.by[key]
	if e == nil || now.After(e.until) {
		return nil, false
	}
	return e, now.Before(e.fresh)
}

func (c *cache) put(key [32]byte, e *entry) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if old := c.by[key]; old != nil {
		c.bytes -= old.bytes()
	}
	c.by[key] = e
	c.bytes += e.bytes()
	for other, old := range c.by {
		if c.bytes <= cacheBytesMax {
			break
		}
		if other != key {
			c.bytes -= old.bytes()
			delete(c.by, other)
		}
	}
}

// health tells a function that is away from a login that failed.
type health struct {
	logger *slog.Logger

	mu     sync.Mutex
	failed int // in a row, without an answer of any kind
	last   time.Time
	why    string // the last one did not go well; "" if it did
}

const (
	failedMax = 5 // then it is away
	tryEvery  = time.Second
)

// try reports whether it is worth asking.
func (h *health) try(now time.Time) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.failed < failedMax {
		return true
	}
	if now.Sub(h.last) < tryEvery {
		return false
	}
	h.last = now
	return true
}

// note hears how a request went. An answer that is an error may be the fault of one client: the next is sent all the same.
func (h *health) note(err error, now time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	before := h.failed
	if h.why = ""; err != nil {
		h.why = obs.OneLine(err.Error())
	}
	if err == nil || errors.As(err, new(answerError)) {
		if h.failed = 0; before >= failedMax {
			h.logger.Info("authentication webhook recovered")
		}
		return
	}
	h.failed++
	h.last = now
	if h.failed == failedMax {
		h.logger.Warn("authentication webhook unavailable; accepting recently authenticated clients and asking others to retry", "err", h.why)
	}
}

// Troubles say why nobody new comes in.
func (f *Function) Troubles() []string {
	h := &f.health
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.why == "" {
		return nil
	}
	return []string{fmt.Sprintf("mqtt.auth.webhook is failing, and clients without a cached result are asked to retry: %s", h.why)}
}
