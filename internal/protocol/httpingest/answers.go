package httpingest

import (
	"net/http"
	"slices"
	"strings"
	"sync"

	"github.com/zeebo/xxh3"

	"github.com/sluice-iot/sluice/api/v1/reply"
)

const (
	keyBytesMax = 255
	// answerBytes is what an answer without errors costs, map entry included.
	answerBytes = 400
)

// answers keeps what requests with an Idempotency-Key were told, so that a
// repeat on the same node hears the first counts again. A repeat on another
// node, or after the oldest were forgotten, takes the ordinary way, where the
// replicated window finds its messages to be duplicates.
type answers struct {
	mu       sync.Mutex
	byKey    map[string]*answer
	order    []string // finished ones, oldest first
	bytes    int
	bytesMax int
}

type answer struct {
	done   bool // otherwise the first request is still under way
	body   xxh3.Uint128
	counts reply.Counts
	size   int
}

func newAnswers(bytesMax int) *answers {
	return &answers{byKey: map[string]*answer{}, bytesMax: bytesMax}
}

// begin claims a key. first is true for the request that must do the work and
// then call finish or forget; otherwise known is the answer to give again.
func (a *answers) begin(key string) (known answer, first bool, err error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if e, ok := a.byKey[key]; !ok {
		a.byKey[key] = &answer{}
		return answer{}, true, nil
	} else if e.done {
		return *e, false, nil
	}
	p := reply.Problemf(http.StatusConflict, "a request with this Idempotency-Key is still in progress: wait for it to finish, then retry")
	p.RetryAfter = reply.RetryAfterDefault
	return answer{}, false, p
}

// finish keeps the answer for repeats and lets the oldest go.
func (a *answers) finish(key string, body xxh3.Uint128, counts reply.Counts) {
	size := answerBytes + 2*len(key)
	for _, e := range slices.Concat(counts.Errors, counts.Warnings) {
		size += 32 + len(e.Reason)
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	*a.byKey[key] = answer{done: true, body: body, counts: counts, size: size}
	a.order = append(a.order, key)
	a.bytes += size
	for a.bytes > a.bytesMax && len(a.order) > 1 {
		a.bytes -= a.byKey[a.order[0]].size
		delete(a.byKey, a.order[0])
		a.order = a.order[1:]
	}
}

// forget gives a key back whose request came to no final answer.
func (a *answers) forget(key string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.byKey, key)
}

// IdempotencyKey reads the header; the draft standard's quotes may be missing.
func IdempotencyKey(h http.Header) (string, error) {
	values := h.Values("Idempotency-Key")
	if len(values) == 0 {
		return "", nil
	}
	key := values[0]
	if n := len(key); n >= 2 && key[0] == '"' && key[n-1] == '"' {
		key = key[1 : n-1]
	}
	bad := strings.IndexFunc(key, func(r rune) bool { return r <= ' ' || r > '~' || r == '"' || r == '#' }) >= 0
	if len(values) > 1 || key == "" || len(key) > keyBytesMax || bad {
		return "", reply.Invalidf("Idempotency-Key must be a single value of 1 to %d printable ASCII characters without spaces, quotes or #: use a UUID", keyBytesMax)
	}
	return key, nil
}
