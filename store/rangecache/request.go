package rangecache

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
)

// Bucket is an object store. Its methods retry transient errors, and block until ctx ends at the latest.
type Bucket interface {
	// ReadAt fails with io.ErrUnexpectedEOF if the object is too short.
	ReadAt(ctx context.Context, key string, p []byte, at int64) error
	Size(ctx context.Context, key string) (int64, error)
}

const (
	// requestsMax makes about 2,000 requests/s at 30 ms each. S3 allows 5,500 for each shard's prefix.
	requestsMax = 64
	// timeout exceeds the retries of the S3 client, whose last error names the cause.
	timeout = 8 * time.Second
	// A failure that took slowFailure suspends requests for suspension.
	slowFailure = 2 * time.Second
	suspension  = 5 * time.Second
)

type requester struct {
	bucket Bucket
	prefix string
	slots  chan struct{}
	outage atomic.Pointer[outage]

	requests, failures, bytes prometheus.Counter
}

type outage struct {
	err   error
	until time.Time
}

func newRequester(metrics promauto.Factory, objects Bucket, prefix string) *requester {
	return &requester{
		bucket: objects, prefix: prefix, slots: make(chan struct{}, requestsMax),
		requests: counter(metrics, "read_requests_total", "Range requests to the bucket."),
		failures: counter(metrics, "read_failures_total", "Range requests to the bucket that failed after retries."),
		bytes:    counter(metrics, "read_bytes_total", "Bytes that range requests have read from the bucket."),
	}
}

// Read requests a range without using the cache.
func (r *requester) Read(ctx context.Context, key string, from, to int64) (b []byte, err error) {
	err = r.do(ctx, func(ctx context.Context) error {
		b = make([]byte, to-from)
		return r.bucket.ReadAt(ctx, r.prefix+key, b, from)
	})
	if err == nil {
		r.bytes.Add(float64(len(b)))
	}
	return b, err
}

// Size requests the size of an object.
func (r *requester) Size(ctx context.Context, key string) (size int64, err error) {
	err = r.do(ctx, func(ctx context.Context) (err error) {
		size, err = r.bucket.Size(ctx, r.prefix+key)
		return err
	})
	return size, err
}

func (r *requester) do(ctx context.Context, request func(context.Context) error) error {
	if hook, ok := ctx.Value(hookKey{}).(func(context.Context) error); ok {
		if err := hook(ctx); err != nil {
			return err
		}
	}
	select {
	case r.slots <- struct{}{}:
		defer func() { <-r.slots }()
	case <-ctx.Done():
		return ctx.Err()
	}
	began := time.Now()
	if o := r.outage.Load(); o != nil && began.Before(o.until) {
		return o.err
	}
	bounded, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	r.requests.Inc()
	err := request(bounded)
	if err == nil || ctx.Err() != nil {
		return err
	}
	r.failures.Inc()
	if bounded.Err() != nil {
		err = fmt.Errorf("the bucket did not respond within %v", timeout)
	}
	if time.Since(began) >= slowFailure {
		r.outage.Store(&outage{err, time.Now().Add(suspension)})
	}
	return err
}

type hookKey struct{}

// BeforeRequest returns a context under which every request first calls hook, possibly concurrently. A query uses it to
// release resources that queries of local data need.
func BeforeRequest(ctx context.Context, hook func(context.Context) error) context.Context {
	return context.WithValue(ctx, hookKey{}, hook)
}
