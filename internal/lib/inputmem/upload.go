package inputmem

import (
	"context"
	"io"
	"math"
	"net/http"
	"sync"
)

const (
	// freeBytes of a body are read without a charge, so that large uploads never delay small requests.
	freeBytes = 16 << 10
	// copies of a body exist while a buffer grows and is decoded.
	copies = 3
)

// Upload charges the body of one HTTP request. The methods of a nil Upload charge nothing.
type Upload struct {
	budget *Budget
	ctx    context.Context

	mu      sync.Mutex // a handler may pass the body to another goroutine
	charge  Charge
	held    int64 // read since the handler last let go of its buffers
	heldMax int64
	fixed   int64
	exempt  bool
}

type uploadKey struct{}

// UploadOf returns the Upload of a request's context, or nil.
func UploadOf(ctx context.Context) *Upload {
	u, _ := ctx.Value(uploadKey{}).(*Upload)
	return u
}

// Charging returns the request with a body whose reads wait for room in the budget. The caller calls release after the handler.
// A request that a handler makes in the same process is covered by that of the handler.
func (b *Budget) Charging(r *http.Request) (_ *http.Request, release func()) {
	if r.Body == nil || r.Body == http.NoBody || UploadOf(r.Context()) != nil {
		return r, func() {}
	}
	ctx, cancel := context.WithCancel(r.Context())
	u := &Upload{budget: b, ctx: ctx, heldMax: math.MaxInt32}
	if r.ContentLength > 0 && r.Header.Get("Content-Encoding") == "" {
		u.heldMax = min(u.heldMax, r.ContentLength)
	}
	r = r.WithContext(context.WithValue(r.Context(), uploadKey{}, u))
	r.Body = struct {
		io.Reader
		io.Closer
	}{u.Reader(r.Body), r.Body}
	return r, func() {
		cancel()
		u.Exempt()
	}
}

// Reader also charges the bytes of r, such as the decompressed body.
func (u *Upload) Reader(r io.Reader) io.Reader {
	if u == nil {
		return r
	}
	return &reader{u, r}
}

// Add charges memory that the request needs until its end, such as the window of a decompressor.
func (u *Upload) Add(bytes int64) error {
	if u == nil {
		return nil
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	u.fixed += bytes
	return u.awaitRoom()
}

// Consumed tells that the handler no longer buffers the bytes read so far, and will not buffer more than nextMax at once.
func (u *Upload) Consumed(nextMax int64) {
	if u == nil {
		return
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	u.held = 0
	u.heldMax = min(u.heldMax, nextMax)
	if u.fixed == 0 {
		u.budget.Release(&u.charge)
	}
}

// Exempt ends all charges, for a handler that copies the body to a file or another node.
func (u *Upload) Exempt() {
	if u == nil {
		return
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	u.exempt = true
	u.budget.Release(&u.charge)
}

func (u *Upload) awaitRoom() error {
	size := u.fixed + copies*max(0, min(u.held, u.heldMax)-freeBytes)
	if u.exempt || u.budget.TryGrow(&u.charge, size) {
		return nil
	}
	return u.budget.AwaitWhole(u.ctx, &u.charge, u.fixed+copies*u.heldMax)
}

type reader struct {
	upload *Upload
	from   io.Reader
}

func (r *reader) Read(p []byte) (int, error) {
	n, err := r.from.Read(p)
	u := r.upload
	u.mu.Lock()
	defer u.mu.Unlock()
	u.held += int64(n)
	if ended := u.awaitRoom(); ended != nil {
		return n, ended
	}
	return n, err
}
