package uplink

import (
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"
)

func TestParseAddress(t *testing.T) {
	for text, want := range map[string]string{
		"a.example": "a.example:443", " a.example:8443 ": "a.example:8443", "HTTPS://a.example/": "a.example:443", //nolint:gocritic // the spaces are the test
		"mqtts://a.example:8883": "a.example:8883", "[2001:db8::1]": "[2001:db8::1]:443",
		"": "", ":443": "", "2001:db8::1": "", "a.example:70000": "", "http://a.example": "", "a.example/api": "", "me@a.example": "",
	} {
		if got, err := ParseAddress(text); got != want || (err != nil) != (want == "") {
			t.Errorf("%q: got %q, %v; want %q", text, got, err, want)
		}
	}
}

func TestParseProxy(t *testing.T) {
	for text, want := range map[string]string{"proxy:3128": "http://proxy:3128", "https://me:a%23b@proxy": "https://me:a%23b@proxy"} {
		if got, err := parseProxy(text); err != nil || got.String() != want {
			t.Errorf("%q: got %v, %v; want %s", text, got, err, want)
		}
	}
	for _, text := range []string{"socks5://me:secret@proxy:1080", "me:secret#1@proxy:3128", "me:1/secret@proxy:3128", "http://proxy/proxy.pac"} {
		if _, err := parseProxy(text); err == nil || strings.Contains(err.Error(), "secret") {
			t.Errorf("%q: got the error %v", text, err)
		}
	}
}

// The cluster would close each connection before the first full frame has arrived.
func TestKeepAliveMustOutlastAFrame(t *testing.T) {
	for keepAlive, want := range map[time.Duration]int{5 * time.Second: 1, 16 * time.Second: 0} {
		cfg := DefaultConfig()
		cfg.RateLimit, cfg.KeepAlive.Duration = rateLimitMin, keepAlive
		if errs := cfg.Validate(); len(errs) != want {
			t.Errorf("%v: got %v", keepAlive, errs)
		}
	}
}

func TestProxyIsVerifiedWithTheAgentsTime(t *testing.T) {
	proxy := httptest.NewUnstartedServer(http.NotFoundHandler())
	proxy.Config.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, slog.LevelError)
	proxy.StartTLS()
	defer proxy.Close()
	c := proxy.Certificate()
	for want, now := range map[string]time.Time{"unknown authority": c.NotBefore.Add(-time.Hour), "expired": c.NotAfter.Add(time.Hour)} {
		if _, err := Dial(t.Context(), proxy.Listener.Addr().String(), proxy.URL, now); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("at %v: got %v, want %s", now, err, want)
		}
	}
}
