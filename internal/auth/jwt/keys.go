package jwt

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/go-jose/go-jose/v4"
)

const (
	refreshEvery = 5 * time.Minute  // an issuer that withdraws a key is heard within that time
	refreshMin   = 15 * time.Second // whatever the tokens say
	fetchMax     = 10 * time.Second
	waitMax      = 5 * time.Second // of a request, for keys that are being read
	setBytesMax  = 1 << 20
	keysMax      = 100 // one after the other is tried where a token names none
)

// keys are those of an issuer.
type keys struct {
	logger *slog.Logger
	source string
	client *http.Client
	wanted chan struct{} // has one element when a token has named a key that is not known

	unusedLogged int // keys that load has warned of; only the goroutine of run uses it

	mu   sync.Mutex
	set  []jose.JSONWebKey
	err  error
	read chan struct{} // closed when they have been read again, or could not be
	busy bool          // they are being read
	last time.Time     // when that was over, zero before the first time
}

func newKeys(logger *slog.Logger, source string) *keys {
	return &keys{logger: logger, source: source, wanted: make(chan struct{}, 1), read: make(chan struct{}), client: &http.Client{
		Timeout: fetchMax,
		CheckRedirect: func(r *http.Request, via []*http.Request) error {
			if r.URL.Scheme != "https" || len(via) > 3 {
				return errors.New("too many redirects, or a redirect away from https")
			}
			return nil
		},
	}}
}

// run reads the keys until ctx ends.
func (k *keys) run(ctx context.Context) {
	for {
		k.refresh(ctx)
		pause := time.NewTimer(refreshMin)
		select {
		case <-ctx.Done():
			pause.Stop()
			return
		case <-pause.C:
		}
		rest := time.NewTimer(refreshEvery - refreshMin)
		select {
		case <-ctx.Done():
		case <-k.wanted:
		case <-rest.C:
		}
		rest.Stop()
	}
}

// refresh reads them once.
func (k *keys) refresh(ctx context.Context) {
	k.mu.Lock()
	k.busy = true
	k.mu.Unlock()
	set, err := k.load(ctx)
	k.mu.Lock()
	defer k.mu.Unlock()
	if err == nil {
		k.set = set
	} else if ctx.Err() == nil && k.err == nil {
		k.logger.Warn("cannot refresh JWT issuer keys, keeping the previous keys", "err", err)
	}
	k.err, k.busy, k.last = err, false, time.Now()
	close(k.read)
	k.read = make(chan struct{})
}

func (k *keys) load(ctx context.Context) ([]jose.JSONWebKey, error) {
	in, err := k.open(ctx)
	if err != nil {
		return nil, err
	}
	defer func() { _ = in.Close() }()
	text, err := io.ReadAll(io.LimitReader(in, setBytesMax+1))
	if err != nil {
		return nil, err
	}
	var set struct{ Keys []json.RawMessage }
	if err := json.Unmarshal(text, &set); err != nil || len(text) > setBytesMax || len(set.Keys) > keysMax {
		return nil, fmt.Errorf("not a JWK set of at most %d keys: use the issuer's jwks_uri", keysMax)
	}
	var out []jose.JSONWebKey
	unused := 0
	for i, raw := range set.Keys {
		var key jose.JSONWebKey
		// One of a kind that is not known here is for others. A secret one would let its readers make tokens.
		if json.Unmarshal(raw, &key) == nil && key.Valid() && key.IsPublic() {
			out = append(out, key)
			continue
		}
		unused++
		if unused > k.unusedLogged {
			k.unusedLogged = unused
			k.logger.Warn("a key of a JWK set is not used, because it is private, invalid or of an unknown type", "source", k.source, "position", i+1)
		}
	}
	if len(out) == 0 {
		return nil, errors.New("no usable public key found")
	}
	return out, nil
}

func (k *keys) open(ctx context.Context) (io.ReadCloser, error) {
	if !strings.HasPrefix(k.source, "https://") {
		return os.Open(k.source)
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, k.source, nil)
	if err != nil {
		return nil, err
	}
	res, err := k.client.Do(req)
	if err != nil {
		return nil, err
	}
	if res.StatusCode != http.StatusOK {
		return nil, errors.Join(fmt.Errorf("server returned %s", res.Status), res.Body.Close())
	}
	return res.Body, nil
}

// of returns the keys with an id, or all for "". It waits for others to be read if there is none.
func (k *keys) of(ctx context.Context, id string) []jose.JSONWebKey {
	found, read, soon := k.find(id)
	if len(found) > 0 || !soon {
		return found
	}
	select {
	case k.wanted <- struct{}{}:
	default:
	}
	ctx, cancel := context.WithTimeout(ctx, waitMax)
	defer cancel()
	select {
	case <-read:
	case <-ctx.Done():
	}
	found, _, _ = k.find(id)
	return found
}

// find looks among those that are known. soon: they can be read anew without a long wait.
func (k *keys) find(id string) (found []jose.JSONWebKey, read <-chan struct{}, soon bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, key := range k.set {
		if id == "" || key.KeyID == "" || key.KeyID == id {
			found = append(found, key)
		}
	}
	return found, k.read, k.busy || time.Since(k.last) > refreshMin-waitMax
}

func (k *keys) any() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return len(k.set) > 0
}

func (k *keys) troubles() []string {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.err == nil {
		return nil
	}
	return []string{fmt.Sprintf("cannot refresh the keys of a JWT issuer; the previous %d keys remain in use: %v", len(k.set), k.err)}
}
