package sentry

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"runtime/debug"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	sentrygo "github.com/getsentry/sentry-go"
	"github.com/prometheus/client_golang/prometheus/testutil"
	"pgregory.net/rapid"

	"github.com/sluice-iot/sluice/internal/lib/obs"
)

type request struct {
	path, auth string
	raw        string
	event      sentrygo.Event
}

// server takes envelopes, or answers with status if that is set.
type server struct {
	dsn    string
	status atomic.Int32
	asked  atomic.Int32
	got    chan request
}

func newServer(t *testing.T) *server {
	s := &server{got: make(chan request, 100)}
	web := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		s.asked.Add(1)
		if status := s.status.Load(); status != 0 {
			w.WriteHeader(int(status))
			return
		}
		body, _ := io.ReadAll(r.Body)
		lines := bytes.Split(body, []byte("\n"))
		var item struct {
			Type   string
			Length int
		}
		q := request{path: r.URL.Path, auth: r.Header.Get("X-Sentry-Auth"), raw: string(body)}
		if err := errors.Join(json.Unmarshal(lines[1], &item), json.Unmarshal(lines[2], &q.event)); err != nil || item.Type != "event" || item.Length != len(lines[2]) {
			t.Errorf("no envelope (%v): %s", err, body)
		}
		s.got <- q
	}))
	t.Cleanup(web.Close)
	s.dsn = strings.Replace(web.URL, "://", "://publickey@", 1) + "/below/42"
	return s
}

func reporter(t testing.TB, dsn, version string) *Reporter {
	r, err := New(slog.New(slog.DiscardHandler), Config{DSN: dsn, Version: version, Node: "n0", Zone: "a", Secrets: []string{"", "gossip-secret"}})
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// sendAll runs r until its queue is empty.
func sendAll(r *Reporter) {
	for len(r.queue) > 0 {
		r.send(context.Background(), <-r.queue)
	}
}

func logTo(t *testing.T, r *Reporter) *slog.Logger {
	log := obs.NewLog(io.Discard, obs.JSON, slog.LevelInfo)
	t.Cleanup(log.Close)
	log.OnError(r.Report)
	return slog.New(log)
}

func TestErrorGoesWhereTheOfficialClientSendsItWithoutSecrets(t *testing.T) {
	s := newServer(t)
	official, err := sentrygo.NewClient(sentrygo.ClientOptions{Dsn: s.dsn, Transport: sentrygo.NewHTTPSyncTransport()})
	if err != nil {
		t.Fatal(err)
	}
	defer official.Close()
	official.CaptureMessage("hello", nil, nil)
	want := <-s.got

	r := reporter(t, s.dsn, "v1")
	logger := logTo(t, r).With("shard", 7)
	logger.Warn("no error")
	logger.Error("flush", "err", errors.New("dial postgres://me:pw1234@db/x?password=pw5678&a=b with gossip-secret, Bearer tok9999"), "rows", 3)
	sendAll(r)
	got := <-s.got
	if got.path != want.path || !strings.Contains(want.auth, "sentry_key=publickey") || !strings.Contains(got.auth, "sentry_key=publickey") || len(s.got) != 0 {
		t.Errorf("%s with %q, the official client: %s with %q", got.path, got.auth, want.path, want.auth)
	}
	e := &got.event
	if e.Message != "flush" || e.Level != sentrygo.LevelError || e.Release != "sluice@v1" || e.Tags["shard"] != "7" || e.Tags["node"] != "n0" || e.Contexts["log"]["rows"] != "3" ||
		e.Exception[0].Value != "dial postgres://(hidden)@db/x?password=(hidden)&a=b with (hidden), Bearer (hidden)" {
		t.Errorf("event %s", got.raw)
	}
}

func TestRecoveredPanicHasItsStack(t *testing.T) {
	s := newServer(t)
	r := reporter(t, s.dsn, "v1")
	logTo(t, r).Error("handler panicked", "err", "boom", "stack", string(debug.Stack()))
	sendAll(r)
	if got := <-s.got; !hasFrame(&got.event, t.Name()) {
		t.Errorf("event %s", got.raw)
	}
}

func hasFrame(e *sentrygo.Event, function string) bool {
	for _, f := range e.Exception[0].Stacktrace.Frames {
		if f.Function == function && f.InApp && f.Lineno > 0 && strings.HasSuffix(f.AbsPath, "sentry_test.go") {
			return true
		}
	}
	return false
}

func TestFloodIsBoundedAndAPauseIsKept(t *testing.T) {
	s := newServer(t)
	s.status.Store(http.StatusTooManyRequests)
	r := reporter(t, s.dsn, "v1")
	logger := logTo(t, r)
	for i := range 500 { // nobody sends meanwhile, as with a server that hangs
		logger.Error(fmt.Sprint("error ", i))
	}
	sendAll(r)
	failed, dropped := testutil.ToFloat64(r.reports.WithLabelValues("failed")), testutil.ToFloat64(r.reports.WithLabelValues("dropped"))
	if s.asked.Load() != 1 || failed != atOnceMax || dropped != 500-atOnceMax {
		t.Errorf("asked %d times, %v failed, %v dropped", s.asked.Load(), failed, dropped)
	}
}

func crashHere(how string) {
	if how == "fatal" {
		var mu sync.Mutex
		mu.Unlock() // a fatal error, which nothing recovers from
	}
	panic("the secret is gossip-secret")
}

func TestCrashOfAnyGoroutineIsReportedOnceByALaterStart(t *testing.T) {
	if dir := os.Getenv("CRASH_IN"); dir != "" {
		if err := reporter(t, os.Getenv("CRASH_DSN"), "v1").WatchCrashes(t.Context(), dir); err != nil {
			t.Fatal(err)
		}
		go crashHere(os.Getenv("CRASH_BY"))
		time.Sleep(time.Hour)
	}
	defer debug.SetCrashOutput(nil, debug.CrashOptions{})
	for how, kind := range map[string]string{"panic": "panic", "fatal": "fatal error"} {
		s, dir := newServer(t), t.TempDir()
		child := exec.Command(os.Args[0], "-test.run", t.Name())
		child.Env = append(os.Environ(), "CRASH_IN="+dir, "CRASH_DSN="+s.dsn, "CRASH_BY="+how)
		if out, err := child.CombinedOutput(); err == nil || !bytes.Contains(out, []byte("crashHere")) {
			t.Fatalf("%v: %s", err, out)
		}
		for _, status := range []int32{http.StatusBadGateway, 0, 0} {
			s.status.Store(status)
			r := reporter(t, s.dsn, "v2")
			r.client.Timeout = 0
			if err := r.WatchCrashes(t.Context(), dir); err != nil {
				t.Fatal(err)
			}
		}
		if len(s.got) != 1 {
			t.Fatalf("%s: %d events", how, len(s.got))
		}
		got := <-s.got
		if e := &got.event; e.Level != sentrygo.LevelFatal || e.Release != "sluice@v1" || e.Exception[0].Type != kind || !hasFrame(e, "crashHere") || strings.Contains(got.raw, "gossip-secret") {
			t.Errorf("%s: %s", how, got.raw)
		}
	}
}

func TestAnyCrashFileGivesAnEvent(t *testing.T) {
	r := reporter(t, newServer(t).dsn, "v1")
	parts := []string{"panic: ", "goroutine 1 [running]:", "\n", "\n\t", "main.f()", "a/b.(*T).M(0x1)", "created by x", "/f.go:12", ":", "\xff", "gossip-secret"}
	rapid.Check(t, func(t *rapid.T) {
		e := r.crashEvent(strings.Join(rapid.SliceOf(rapid.SampledFrom(parts)).Draw(t, "report"), ""), "v1", time.Now())
		if _, err := json.Marshal(e); err != nil || strings.Contains(e.Exception[0].Type+e.Exception[0].Value, "gossip-secret") {
			t.Fatalf("%+v: %v", e.Exception, err)
		}
	})
}
