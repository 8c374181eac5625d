package webhook

import (
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// TestTheReceiverSaysWhenToAskAgain in seconds or as a date by its own clock.
func TestTheReceiverSaysWhenToAskAgain(t *testing.T) {
	now := time.Date(2026, 5, 1, 12, 0, 0, 0, time.UTC)
	for _, c := range []struct {
		after, date string
		want        time.Duration
	}{
		{"120", "", 2 * time.Minute},
		{" 5 ", "", 5 * time.Second},
		{"Fri, 01 May 2026 12:03:00 GMT", "", 3 * time.Minute},
		{"Fri, 01 May 2026 09:03:00 GMT", "Fri, 01 May 2026 09:00:00 GMT", 3 * time.Minute},
		{"Fri, 01 May 2026 11:00:00 GMT", "", 0},
		{"99999999999999", "", retryAfterMax},
		{"99999999999999999999999", "", 0},
		{"Fri, 01 May 2099 12:00:00 GMT", "", retryAfterMax},
		{"-1", "", 0},
		{"soon", "", 0},
		{"", "", 0},
	} {
		h := http.Header{"Retry-After": {c.after}, "Date": {c.date}}
		if got := retryAfter(h, now); got != c.want {
			t.Errorf("%q at %q: %v, want %v", c.after, c.date, got, c.want)
		}
	}
}

func TestPostReturnsRetryAfter(t *testing.T) {
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Retry-After", "1")
		w.WriteHeader(http.StatusTooManyRequests)
	}))
	defer srv.Close()
	s := newSender(t, Config{URL: srv.URL, DeadLetters: filepath.Join(t.TempDir(), "dead")})
	if got := s.Post(t.Context(), event("1"), 1); got.Err == nil || got.DeadLetter || got.RetryAfter != time.Second {
		t.Errorf("got %+v, want a retry after a second", got)
	}
}

func TestDeadLettersRaiseAnAlarmUntilTheFileIsMoved(t *testing.T) {
	path := filepath.Join(t.TempDir(), "dead")
	s := newSender(t, Config{URL: refusing(t), DeadLetters: path})
	s.Post(t.Context(), event("1"), 1)
	if got := s.Troubles(); len(got) != 0 {
		t.Errorf("after a failed attempt: %s", got)
	}
	s.Abandon(event("1"), "undelivered after a day")
	got := strings.Join(s.Troubles(), "\n")
	if !strings.HasPrefix(got, "1 anomaly events could not be delivered") || !strings.Contains(got, "undelivered after a day") || !strings.Contains(got, path) {
		t.Errorf("an event that was given up: %s", got)
	}
	if err := os.Remove(path); err != nil {
		t.Fatal(err)
	}
	if got := s.Troubles(); len(got) != 0 {
		t.Errorf("the file is away: %s", got)
	}
}
