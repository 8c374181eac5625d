package otlp

import (
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"
)

type roundTripper func(*http.Request) *http.Response

func (f roundTripper) RoundTrip(r *http.Request) (*http.Response, error) { return f(r), nil }

func TestRetryAfterIsHonoured(t *testing.T) {
	for name, c := range map[string]struct {
		header  string
		refused int       // requests
		want    []float64 // seconds at which the requests for two batches come
		sent    float64
	}{
		"seconds":            {"7", 1, []float64{0, 7, 7}, 8},
		"date":               {"Sat, 01 Jan 2000 00:00:20 GMT", 1, []float64{0, 20, 20}, 8},
		"invalid":            {"soon", 1, []float64{0, 0.5, 0.5}, 8},
		"for the next batch": {"7", 2, []float64{0, 7, 14}, 4},
		"too long to wait":   {"600", 1, []float64{0}, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			e := New(slog.New(slog.NewTextHandler(io.Discard, nil)), prometheus.NewRegistry(), Config{Endpoint: "http://127.0.0.1"})
			var got []float64
			start := time.Now()
			e.client.Transport = roundTripper(func(*http.Request) *http.Response {
				w := httptest.NewRecorder()
				if got = append(got, time.Since(start).Seconds()); len(got) <= c.refused {
					w.Header().Set("Retry-After", c.header)
					w.WriteHeader(http.StatusTooManyRequests)
				}
				return w.Result()
			})
			for range 2 {
				e.down = false
				e.Export(applied())
				e.sendQueue(t.Context())
				e.send(t.Context())
			}
			if sent := testutil.ToFloat64(e.sent); !slices.Equal(got, c.want) || sent != c.sent || testutil.ToFloat64(e.failed) != 8-sent {
				t.Errorf("%s: requests at %v s and %v spans sent, want %v and %v", name, got, sent, c.want, c.sent)
			}
		})
	}
}
