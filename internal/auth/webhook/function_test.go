package webhook

import (
	"crypto"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// serve runs a function that people could have at AWS.
func serve(t *testing.T, cfg Config, f func(event map[string]any) (int, string)) (*Function, *atomic.Int32) {
	t.Helper()
	asked := &atomic.Int32{}
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		asked.Add(1)
		var event map[string]any
		if err := json.NewDecoder(r.Body).Decode(&event); err != nil || r.Method != http.MethodPost {
			t.Errorf("%s, %v", r.Method, err)
		}
		event["path"] = r.URL.Path
		status, text := f(event)
		w.WriteHeader(status)
		_, _ = w.Write([]byte(text))
	}))
	t.Cleanup(srv.Close)
	cfg.URL = srv.URL + cfg.URL
	out, err := New(slog.New(slog.DiscardHandler), cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(out.client.CloseIdleConnections)
	return out, asked
}

func TestFunctionIsAskedAsAWSDoes(t *testing.T) {
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		t.Fatal(err)
	}
	der, err := x509.MarshalPKIXPublicKey(&key.PublicKey)
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(t.TempDir(), "key.pem")
	if err := os.WriteFile(path, pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: der}), 0o600); err != nil {
		t.Fatal(err)
	}
	digest := sha256.Sum256([]byte("abc"))
	signature, err := rsa.SignPKCS1v15(rand.Reader, key, crypto.SHA256, digest[:])
	if err != nil {
		t.Fatal(err)
	}
	signed := base64.StdEncoding.EncodeToString(signature)
	var event map[string]any
	f, asked := serve(t, Config{URL: "/auth/{name}", TokenKey: "token", PublicKey: path}, func(e map[string]any) (int, string) {
		event = e
		return http.StatusOK, `{"isAuthenticated":true,"principalId":"bob","disconnectAfterInSeconds":86400,"refreshAfterInSeconds":300,"policyDocuments":[{"Version":"2012-10-17"}]}`
	})
	user := func(token, signature string) string {
		return "bob?x-amz-customauthorizer-name=mine&token=" + token + "&x-amz-customauthorizer-signature=" + signature + "&SDK=IoTDeviceSDK/JS"
	}
	l := &Login{Client: "lamp-1", User: user("abc", url.QueryEscape(signed)), Password: []byte("secret"), TLS: true, ServerName: "iot.example"}
	got, err := f.Ask(t.Context(), l)
	if err != nil || got.Principal != "bob" || len(got.Policies) != 1 || time.Until(got.Until) < 23*time.Hour {
		t.Fatalf("%+v, %v", got, err)
	}
	if id, _ := event["connectionMetadata"].(map[string]any)["id"].(string); len(id) != 36 {
		t.Errorf("id %q", id)
	}
	delete(event, "connectionMetadata")
	want := `{"path":"/auth/mine","protocolData":{"mqtt":{"clientId":"lamp-1","password":"c2VjcmV0","username":"` + l.User + `"},"tls":{"serverName":"iot.example"}},"protocols":["tls","mqtt"],"signatureVerified":true,"token":"abc"}`
	text, _ := json.Marshal(event)
	if got := strings.ReplaceAll(string(text), `\u0026`, "&"); got != want {
		t.Errorf("asked\n%s, want\n%s", got, want)
	}
	if _, err := f.Ask(t.Context(), &Login{User: user("abc", signed)}); err != nil { // not encoded
		t.Error(err)
	}
	before := asked.Load()
	for what, u := range map[string]string{"forged": user("abd", url.QueryEscape(signed)), "none": "bob?x-amz-customauthorizer-name=mine&token=abc", "nothing": ""} {
		if _, err := f.Ask(t.Context(), &Login{User: u}); !errors.Is(err, ErrSignature) {
			t.Errorf("%s: %v", what, err)
		}
	}
	if _, err := f.Ask(t.Context(), &Login{User: "?x-amz-customauthorizer-name=..%2Fadmin"}); !errors.Is(err, ErrRefused) {
		t.Errorf("a name that leads elsewhere: %v", err)
	}
	if asked.Load() != before {
		t.Error("it was asked although nobody has signed the token")
	}
}

// TestOnlyTheFunctionLetsClientsIn: while it is away, those come in again whom it knows, and for the others it is tried
// once a second.
func TestOnlyTheFunctionLetsClientsIn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var status, asked int
		f, err := New(slog.New(slog.DiscardHandler), Config{URL: "https://auth.example/?code=secret"})
		if err != nil {
			t.Fatal(err)
		}
		f.client.Transport = function(func(r *http.Request) (*http.Response, error) {
			asked++
			if status == 0 {
				<-r.Context().Done()
				return nil, r.Context().Err()
			}
			var event request
			_ = json.NewDecoder(r.Body).Decode(&event)
			w := httptest.NewRecorder()
			w.WriteHeader(status)
			_ = json.NewEncoder(w).Encode(map[string]any{"isAuthenticated": event.ProtocolData.MQTT.Username == "bob", "principalId": "p", "refreshAfterInSeconds": 60, "disconnectAfterInSeconds": 3600})
			return w.Result(), nil
		})
		ask := func(user string, want error, more int) {
			t.Helper()
			before, began := asked, time.Now()
			if _, err := f.Ask(t.Context(), &Login{User: user}); !errors.Is(err, want) || asked-before != more {
				t.Errorf("%s after %v: %v after %d questions, want %v after %d", user, time.Since(began), err, asked-before, want, more)
			}
			if took := time.Since(began); took > askMax {
				t.Errorf("it took %v", took)
			}
		}
		status = http.StatusOK
		ask("bob", nil, 1)
		ask("bob", nil, 0)
		ask("eve", ErrRefused, 1)
		ask("eve", ErrRefused, 0)
		time.Sleep(61 * time.Second)
		ask("bob", nil, 1)
		ask("eve", ErrRefused, 1)
		for _, status = range []int{http.StatusInternalServerError, http.StatusNotFound} { // of one client, maybe
			for range failedMax + 1 {
				ask("new", ErrAway, 1)
			}
		}
		if said := f.Troubles(); len(said) != 1 || !strings.Contains(said[0], "404") {
			t.Errorf("alarms: %q", said)
		}
		time.Sleep(61 * time.Second)
		status = 0
		ask("bob", nil, 1)
		for range failedMax - 1 {
			ask("eve", ErrAway, 1)
		}
		for range 10 {
			ask("eve", ErrAway, 0) // at once
			ask("bob", nil, 0)
		}
		if _, err := f.Ask(t.Context(), &Login{User: "eve"}); strings.Contains(fmt.Sprint(err, f.Troubles()), "secret") {
			t.Errorf("the URL is told: %v, %q", err, f.Troubles())
		}
		time.Sleep(tryEvery)
		ask("eve", ErrAway, 1)
		time.Sleep(time.Hour)
		ask("bob", ErrAway, 1) // what it has said was for an hour
		status = http.StatusForbidden
		time.Sleep(tryEvery)
		ask("bob", ErrRefused, 1)
		ask("new", ErrRefused, 1)
		if said := f.Troubles(); len(said) != 0 {
			t.Errorf("alarms: %q", said)
		}
	})
}

type function func(*http.Request) (*http.Response, error)

func (f function) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

func TestPasswordsGoWhereNobodyListens(t *testing.T) {
	for text, fault := range map[string]string{
		"https://auth.example/{name}": "", "http://127.0.0.1:9/": "", "http://localhost/x": "", "http://auth.example": "plain_http", "ftp://auth.example": "must be an https URL",
		"https://{name}.example/": "after the host", "https://{name}@auth.example/": "after the host", "auth.example": "must be an https URL", "": "must be an https URL",
	} {
		c := Config{URL: text}
		if err := c.Validate(); (fault == "") != (err == nil) || err != nil && !strings.Contains(err.Error(), fault) {
			t.Errorf("%s: %v, want %q", text, err, fault)
		}
	}
}

// TestBrowsersNameAnAuthoriserInTheURL: they can set no headers, and a user name only with some libraries.
func TestBrowsersNameAnAuthoriserInTheURL(t *testing.T) {
	var event map[string]any
	f, asked := serve(t, Config{URL: "/{name}", TokenKey: "Ticket"}, func(e map[string]any) (int, string) {
		event = e
		return http.StatusOK, `{"isAuthenticated":true}`
	})
	web := func(query string, headers ...string) *Login {
		r := httptest.NewRequest(http.MethodGet, "/mqtt"+query, nil)
		r.Header.Set("Sec-WebSocket-Key", rand.Text())
		for i := 0; i < len(headers); i += 2 {
			r.Header.Set(headers[i], headers[i+1])
		}
		return &Login{Client: "tab", User: "?SDK=JavaScript&Version=2.2.16", TLS: true, Request: r}
	}
	for i, l := range []*Login{web("?X-Amz-CustomAuthorizer-Name=mine&Ticket=abc"), web("", "X-Amz-CustomAuthorizer-Name", "mine", "Ticket", "abc")} {
		for range 2 { // the second time, the answer is known
			if _, err := f.Ask(t.Context(), l); err != nil || !l.Named() {
				t.Errorf("%d: named %v, %v", i, l.Named(), err)
			}
		}
		got, _ := json.Marshal(event)
		for _, want := range []string{`"path":"/mine"`, `"token":"abc"`, `"protocols":["tls","http","mqtt"]`, []string{`"queryString":"?X-Amz`, `"ticket":"abc"`}[i]} {
			if !strings.Contains(string(got), want) {
				t.Errorf("%d: the function is told %s, want %s", i, got, want)
			}
		}
	}
	if asked.Load() != 2 || web("?X-Amz-Signature=x").Named() {
		t.Errorf("asked %d times", asked.Load())
	}
}

// FuzzUser: a user name is read before anybody has logged in.
func FuzzUser(f *testing.F) {
	for _, s := range []string{"bob?x-amz-customauthorizer-name=mine&token=a%2Bb&x-amz-customauthorizer-signature=x==&SDK=JS", "?SDK=JavaScript&Version=2.2.16", "a??&=&%zz=%zz?b", "x-amz-customauthorizer-name="} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, user string) {
		p := parameters(user)
		if (&Login{User: user}).Named() != (p[nameKey] != "") {
			t.Errorf("%q names an authoriser: %v, %q", user, (&Login{User: user}).Named(), p[nameKey])
		}
		if name := p[nameKey]; validName(name) && url.PathEscape(name) != strings.ReplaceAll(name, ",", "%2C") {
			t.Errorf("%q is more than a name in a URL", name)
		}
	})
}
