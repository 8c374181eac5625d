package webhook

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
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

// TestNobodyAsksBeforeRetryAfter, for the same event or another one.
func TestNobodyAsksBeforeRetryAfter(t *testing.T) {
	var mu sync.Mutex
	var asked []time.Time
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		if asked = append(asked, time.Now()); len(asked) == 1 {
			w.Header().Set("Retry-After", "1")
			w.WriteHeader(http.StatusTooManyRequests)
		}
	}))
	defer srv.Close()
	s, stop := start(t, Config{URL: srv.URL, DeadLetters: filepath.Join(t.TempDir(), "dead"), Pause: time.Millisecond})
	defer stop()
	s.Send(event("1"))
	s.Send(event("2"))
	until(t, "both events", func() bool { mu.Lock(); defer mu.Unlock(); return len(asked) == 3 })
	if pause := asked[1].Sub(asked[0]); pause < time.Second {
		t.Errorf("asked again after %v, want a second", pause)
	}
}

// TestAnEventThatIsNotTakenHoldsUpOnlyItsAnomaly, whose end does not overtake it.
func TestAnEventThatIsNotTakenHoldsUpOnlyItsAnomaly(t *testing.T) {
	var allowed atomic.Bool
	var mu sync.Mutex
	var got []string
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		var e Event
		if err := json.Unmarshal(body, &e); err != nil {
			t.Error(err)
		}
		if e.ID == "bad" && !allowed.Load() {
			w.WriteHeader(http.StatusInternalServerError)
			return
		}
		mu.Lock()
		defer mu.Unlock()
		got = append(got, e.ID+" "+e.Kind)
	}))
	defer srv.Close()
	s, stop := start(t, Config{URL: srv.URL, DeadLetters: filepath.Join(t.TempDir(), "dead"), Pause: time.Millisecond})
	defer stop()
	taken := func() []string { mu.Lock(); defer mu.Unlock(); return slices.Clone(got) }
	s.Send(event("bad"))
	end := event("bad")
	end.Kind, end.Change = "closed", 8
	s.Send(end)
	for _, id := range []string{"a", "b", "c"} {
		s.Send(event(id))
	}
	until(t, "the others", func() bool { return len(taken()) == 3 })
	allowed.Store(true)
	until(t, "all", func() bool { return len(taken()) == 5 })
	if want := []string{"a opened", "b opened", "c opened", "bad opened", "bad closed"}; !slices.Equal(taken(), want) {
		t.Errorf("taken %q, want %q", taken(), want)
	}
}

// TestWhatIsGivenUpIsTold until somebody has taken the file away, and before that how long
// events wait.
func TestWhatIsGivenUpIsTold(t *testing.T) {
	path := filepath.Join(t.TempDir(), "dead")
	s, stop := start(t, Config{URL: refusing(t), DeadLetters: path, Pause: time.Millisecond, Keep: time.Hour})
	s.Send(event("1"))
	later := time.Now().Add(lateAfter + time.Minute)
	until(t, "an attempt", func() bool { return len(s.Troubles(later)) == 1 })
	if got := s.Troubles(later)[0]; !strings.HasPrefix(got, "1 anomaly events are waiting") || !strings.Contains(got, "503 Service Unavailable") {
		t.Errorf("an event that waits: %s", got)
	}
	if got := s.Troubles(time.Now()); len(got) != 0 {
		t.Errorf("at once: %s", got)
	}
	stop()

	s, stop = start(t, Config{URL: refusing(t), DeadLetters: path, Pause: time.Millisecond, Keep: 20 * time.Millisecond})
	defer stop()
	if err := os.Remove(path); err != nil { // what waited at the end
		t.Fatal(err)
	}
	s.Send(event("2"))
	until(t, "a dead letter", func() bool { return len(s.Troubles(time.Now())) == 1 })
	if got := s.Troubles(time.Now())[0]; !strings.HasPrefix(got, "1 anomaly events could not be delivered") || !strings.Contains(got, "undelivered after 20ms: receiver returned 503") || !strings.Contains(got, path) {
		t.Errorf("an event that was given up: %s", got)
	}
	if err := os.Remove(path); err != nil {
		t.Fatal(err)
	}
	if got := s.Troubles(time.Now()); len(got) != 0 {
		t.Errorf("the file is away: %s", got)
	}
}

// TestEventsThatAreToldAgainAreSentOnce, and not at all where another node has them now.
func TestEventsThatAreToldAgainAreSentOnce(t *testing.T) {
	var sent, done atomic.Int32
	hold := make(chan struct{})
	srv := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		<-hold
		sent.Add(1)
	}))
	defer srv.Close()
	path := filepath.Join(t.TempDir(), "dead")
	s, stop := start(t, Config{URL: srv.URL, DeadLetters: path})
	kept := func(id string) Event {
		e := event(id)
		e.Done = func() { done.Add(1) }
		return e
	}
	moved := kept("moved")
	moved.Moved = func() bool { return true }
	s.Send(kept("1"))
	s.Send(kept("1"))
	s.Send(moved)
	s.Send(kept("2"))
	close(hold)
	until(t, "three confirmations", func() bool { return done.Load() == 3 })
	stop()
	if sent.Load() != 2 || len(lettersIn(t, path)) != 0 {
		t.Errorf("%d sent, %d dead letters", sent.Load(), len(lettersIn(t, path)))
	}
}
