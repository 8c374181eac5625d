package console

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"
)

// withCookie is a request of a browser that has been given a login.
func withCookie(t testing.TB, jar cookies, text string, end time.Time) *http.Request {
	w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, "/", nil)
	jar.set(w, r, loginCookie, text, end)
	for _, c := range w.Result().Cookies() {
		if len(c.String()) > 4096 {
			t.Errorf("a cookie of %d bytes", len(c.String()))
		}
		r.AddCookie(c)
	}
	return r
}

func TestCookiesOpenWithASecretOfTheClusterUntilTheyEnd(t *testing.T) {
	before, _ := newCookies([]string{"old", ""})
	during, _ := newCookies([]string{"new", "old"})
	after, _ := newCookies([]string{"new"})
	now := time.Now()
	for _, text := range []string{"t", strings.Repeat("j", sealedBytesMax)} {
		r := withCookie(t, before, text, now.Add(time.Hour))
		for name, c := range map[string]struct {
			jar     cookies
			purpose string
			at      time.Time
			want    string
		}{
			"at another node":          {before, loginCookie, now, text},
			"while the secret changes": {during, loginCookie, now, text},
			"with another secret":      {after, loginCookie, now, ""},
			"too late":                 {before, loginCookie, now.Add(time.Hour), ""},
			"as a notice":              {before, noticeCookie, now, ""},
		} {
			if got, _ := c.jar.get(r, c.purpose, c.at); got != c.want {
				t.Errorf("%s: %.20q, want %.20q", name, got, c.want)
			}
		}
	}
	if before[0].name(loginCookie, 0) == after[0].name(loginCookie, 0) {
		t.Error("two clusters on one host would end each other's logins")
	}
}

func FuzzCookiesOpenToWhatWasSealedOrNothing(f *testing.F) {
	jar, _ := newCookies([]string{"secret"})
	header := withCookie(f, jar, "token", time.Now().Add(time.Hour)).Header.Get("Cookie")
	for i := range len(header) {
		f.Add(header[:i])
		f.Add(header[:i] + "A" + header[i+1:])
	}
	f.Fuzz(func(t *testing.T, header string) {
		if text, ok := jar.get(&http.Request{Header: http.Header{"Cookie": {header}}}, loginCookie, time.Now()); ok && text != "token" {
			t.Errorf("%q opens to %q", header, text)
		}
	})
}
