package notify

import (
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/sluice-iot/sluice/api/v1/alertapi"
	"github.com/sluice-iot/sluice/internal/features/alerts/alertlog"
	"github.com/sluice-iot/sluice/internal/testing/alertmanagertest"
	"github.com/sluice-iot/sluice/internal/testing/smtptest"
	"github.com/sluice-iot/sluice/telemetry"
)

func TestOnlyDeferredRecipientsGetAMailAgain(t *testing.T) {
	t.Parallel()
	server := smtptest.Start(t, smtptest.Options{})
	s := &Service{logger: slog.New(slog.DiscardHandler), metrics: newMetrics(prometheus.NewRegistry()), deps: Deps{Now: time.Now}}
	w := &worker{Service: s, schedule: newSchedule(), results: make(chan *request, 1), finished: map[*queue][]alertlog.Item{}}
	w.receiver = receiverOf(t, `{"type":"mail","tls":"none","server":%q,"from":"s@a","to":["ops@a","greylisted@a","unknown@a"]}`, server.Addr)
	d := &due{Item: itemWith("t")[0], queue: newQueue(nil)}
	for i, want := range []string{"ops@a", "greylisted@a"} {
		if w.deliver(t.Context(), []*due{d}); d.sending {
			w.finish(t.Context(), <-w.results)
		}
		if mails := server.Mails(); len(mails) != i+1 || !slices.Equal(mails[i].To, []string{want}) || len(w.finished) != i {
			t.Fatalf("after attempt %d, %d alerts are recorded and the mails are %+v", i+1, len(w.finished), mails)
		}
	}
}

func TestHelloIsQualifiedOrAnAddress(t *testing.T) {
	t.Parallel()
	for _, c := range [][3]string{{"n1.example.com", "::1", "n1.example.com"}, {"n1", "127.0.0.1", "[127.0.0.1]"}, {"", "::1", "[IPv6:::1]"}} {
		if got := helloName(c[0], &net.TCPAddr{IP: net.ParseIP(c[1])}); got != c[2] {
			t.Errorf("%q: got %s", c, got)
		}
	}
}

func TestXOAUTH2ReusesATokenUntilItIsRefused(t *testing.T) {
	t.Parallel()
	var issued atomic.Int32
	issuer := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		id, secret, _ := r.BasicAuth()
		if id != "app" || secret != "SECRET" || r.FormValue("grant_type") != "client_credentials" || r.FormValue("scope") != "smtp" {
			t.Errorf("%s asks with %s for %v", id, secret, r.Form)
		}
		w.Header().Set("Content-Type", contentJSON)
		fmt.Fprintf(w, `{"access_token":"token-%d","token_type":"Bearer","expires_in":3600}`, issued.Add(1))
	}))
	defer issuer.Close()
	server := smtptest.Start(t, smtptest.Options{TLS: "starttls", Password: "token-2", OAuth: true})
	r := receiverOf(t, `{"type":"mail","server":%q,"ca":%q,"from":"s@a","to":["ops@a"],"username":"sluice",
		"oauth_token_url":%q,"oauth_client_id":"app","oauth_client_secret":"SECRET","oauth_scope":"smtp"}`, server.Addr, server.CA, issuer.URL)
	for _, want := range []string{"authenticate: 535", "250 ", "250 "} {
		wantText(t, r.send(t.Context(), itemWith("t"), time.Now()).response, want)
	}
	moved := alertapi.ReceiverRequest{ReceiverSettings: r.ReceiverSettings}
	moved.OAuthTokenURL += "/other"
	if inherit(&moved, r); moved.OAuthClientSecret != "" {
		t.Error("the secret follows to another token endpoint")
	}
}

func TestRetryAfterMayBeADate(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Date", "Mon, 01 Jan 2024 10:00:00 GMT")
		w.Header().Set("Retry-After", "Mon, 01 Jan 2024 10:02:00 GMT")
		w.WriteHeader(503)
	}))
	defer server.Close()
	out := receiverOf(t, `{"type":"webhook","url":%q}`, server.URL).send(t.Context(), itemWith("t"), time.Now())
	if out.retryAfter != 2*time.Minute || !out.unavailable {
		t.Errorf("got %+v", out)
	}
}

func TestAlertmanagerReportsAnAlertThatHadAlreadyClosed(t *testing.T) {
	t.Parallel()
	bodies := make(chan string, 10)
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		bodies <- string(body)
	}))
	defer server.Close()
	r, items := receiverOf(t, `{"type":"alertmanager","url":%q}`, alertmanagertest.StartForwarding(t, server.URL)), itemWith("t")
	a := &items[0]
	a.Opened, a.Closed, a.Ended = 3600e6, 7200e6, a.Raised
	a.Labels = telemetry.NewAlertAttributes([]telemetry.Attribute{{Key: "site", Value: "Oslo"}, {Key: "severity", Value: "x"}, {Key: "1st.floor", Value: "y"}})
	if out := r.send(t.Context(), items, time.Now()); !out.delivered {
		t.Fatal(out)
	}
	select {
	case body := <-bodies:
		wantText(t, body, `"status":"firing"`, `"closed":"1970-01-01T02:00:00Z"`, `"site":"Oslo"`, `"severity":"warning"`, `"attribute_1st_floor":"y"`)
	case <-time.After(time.Minute):
		t.Fatal("Alertmanager has notified nobody")
	}
}

func TestAttributesDoNotChangeTheIdentityOfAnOlderAlert(t *testing.T) {
	t.Parallel()
	a, now := &itemWith("t")[0].Alert, time.Now()
	before := postable(a, "warning", now, now)
	a.Attributes = telemetry.NewAlertAttributes([]telemetry.Attribute{{Key: "site", Value: "Oslo"}})
	if after := postable(a, "warning", now, now); !maps.Equal(before.Labels, after.Labels) || after.Annotations["site"] != "Oslo" {
		t.Errorf("%+v became %+v", before, after)
	}
}
