package webhook

import (
	"bufio"
	"encoding/json"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
)

const secret = "0123456789abcdef"

func newSender(t *testing.T, cfg Config) *Sender {
	t.Helper()
	cfg.Secret = secret
	s, err := New(slog.New(slog.DiscardHandler), prometheus.NewRegistry(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// deliver repeats an event until it is accepted or a dead letter.
func deliver(t *testing.T, s *Sender, e Event) {
	t.Helper()
	for attempt := 1; attempt <= attemptsMax; attempt++ {
		if result := s.Post(t.Context(), e, attempt); result.Err == nil || result.DeadLetter {
			return
		}
	}
	t.Fatalf("event %s is still pending after %d attempts", e.ID, attemptsMax)
}

func lettersIn(t *testing.T, path string) []deadLetter {
	t.Helper()
	f, err := os.Open(path)
	if err != nil {
		return nil
	}
	defer f.Close()
	var out []deadLetter
	for s := bufio.NewScanner(f); s.Scan(); {
		var d deadLetter
		if err := json.Unmarshal(s.Bytes(), &d); err != nil {
			t.Fatal(err)
		}
		out = append(out, d)
	}
	return out
}

// refusing is a receiver that takes nothing for now.
func refusing(t *testing.T) string {
	t.Helper()
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusServiceUnavailable) }))
	t.Cleanup(srv.Close)
	return srv.URL
}

func event(id string) Event {
	return Event{Kind: "opened", ID: id, Change: 7, Severity: 60, Grade: "warning", Anomaly: json.RawMessage(`{"id":"` + id + `"}`)}
}

// A receiver that fails at first gets every event, signed, in order, and the
// same event under the same id.
func TestEventsArriveSignedInOrderAfterFailures(t *testing.T) {
	var mu sync.Mutex
	var got, ids []string
	tries := 0
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		body, err := io.ReadAll(r.Body)
		if err != nil || r.Header.Get("X-Sluice-Signature") != Signature(secret, r.Header.Get("X-Sluice-Timestamp"), body) {
			t.Errorf("signature %q does not fit, error %v", r.Header.Get("X-Sluice-Signature"), err)
		}
		ids = append(ids, r.Header.Get("X-Sluice-Event"))
		if tries++; tries < 4 {
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		var e Event
		if err := json.Unmarshal(body, &e); err != nil {
			t.Error(err)
		}
		got = append(got, e.ID)
	}))
	defer srv.Close()
	path := filepath.Join(t.TempDir(), "dead")
	s := newSender(t, Config{URL: srv.URL, DeadLetters: path})
	for _, id := range []string{"1", "2", "3"} {
		deliver(t, s, event(id))
	}
	if strings.Join(got, "") != "123" || ids[0] != "1 opened 7" || ids[0] != ids[3] || len(lettersIn(t, path)) != 0 {
		t.Errorf("got %v, ids %v, dead letters %v", got, ids, lettersIn(t, path))
	}
}

// What nobody takes is on the disk with the reason: refused, or out of attempts.
func TestWhatNobodyTakesIsADeadLetter(t *testing.T) {
	for _, c := range []struct {
		name   string
		status int
		tries  int32
		reason string
	}{
		{"refused for good", http.StatusBadRequest, 1, "Bad Request"},
		{"out of attempts", http.StatusBadGateway, 3, "attempt 3"},
		{"redirected", http.StatusFound, 1, "Found"},
	} {
		var tries atomic.Int32
		srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			tries.Add(1)
			w.WriteHeader(c.status)
		}))
		path := filepath.Join(t.TempDir(), "dead")
		deliver(t, newSender(t, Config{URL: srv.URL, DeadLetters: path, Attempts: 3}), event("7"))
		srv.Close()
		if d := lettersIn(t, path)[0]; d.Event.ID != "7" || !strings.Contains(d.Reason, c.reason) || tries.Load() != c.tries {
			t.Errorf("%s: %+v after %d attempts", c.name, d, tries.Load())
		}
	}
}

func TestConfigNamesEveryProblem(t *testing.T) {
	err := (&Config{URL: "ftp://x", Secret: "short", SeverityMin: 101, Attempts: -1}).Validate()
	for _, want := range []string{"http or https", "secret has 5 bytes", "severity_min", "attempts", "dead_letters"} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("error %v, want %q in it", err, want)
		}
	}
}

func TestRequestsAreUnsignedWithoutASecret(t *testing.T) {
	var header atomic.Pointer[http.Header]
	srv := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { header.Store(new(r.Header.Clone())) }))
	defer srv.Close()
	s, err := New(slog.New(slog.DiscardHandler), prometheus.NewRegistry(), Config{URL: srv.URL, DeadLetters: filepath.Join(t.TempDir(), "dead")})
	if err != nil {
		t.Fatal(err)
	}
	deliver(t, s, event("1"))
	if h := header.Load(); h.Values("X-Sluice-Signature") != nil || h.Get("X-Sluice-Event") == "" {
		t.Errorf("got headers %v, want an event id and no signature", h)
	}
}
