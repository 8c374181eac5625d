package node

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/features/identity/devices"
)

func TestNothingIsOpenUnlessTheConfigurationSaysSo(t *testing.T) {
	const (
		api  = "http.listen=10.0.0.1:8080 "
		mqtt = "mqtt.listen=10.0.0.1:1883 "
	)
	type access struct {
		role            rbac.Role
		people, devices bool
	}
	for settings, want := range map[string]access{
		"":                                 {rbac.Admin, false, false},
		"http.listen=localhost:8080":       {rbac.Admin, false, false},
		"http.auth.anonymous=none":         {rbac.None, false, false},
		"cluster.init_closed=true":         {rbac.None, true, true},
		api:                                {rbac.None, true, true},
		api + "http.auth.anonymous=viewer": {rbac.Viewer, false, false},
		api + "cluster.init_closed=false":  {rbac.None, true, false},
		mqtt:                               {rbac.Admin, true, true},
		mqtt + "http.auth.anonymous=admin": {rbac.Admin, false, true},
		mqtt + "cluster.init_closed=false": {rbac.Admin, false, false},
		"coap.listen=0.0.0.0:5683":         {rbac.Admin, true, true},
		"mqtt.websocket.listen=:8083":      {rbac.Admin, true, true},
		"mqtt.auth.jwt.keys=keys.json":     {rbac.Admin, false, true},
		"mqtt.tls.client_ca=ca.pem":        {rbac.Admin, false, true},
		"http.auth.admin_token=secret":     {rbac.None, true, false},
		"http.auth.viewer_token=secret":    {rbac.None, true, false},
		"http.auth.oidc.issuer=https://id": {rbac.None, true, false},
		"http.auth.jwt.issuer=https://id":  {rbac.None, true, false},
	} {
		cfg := defaultConfig()
		if err := overlaySet(&cfg, strings.Fields(settings)); err != nil {
			t.Fatal(err)
		}
		got := access{role: cfg.anonymousRole()}
		got.people, got.devices = cfg.beginsClosed()
		if got != want {
			t.Errorf("%q: got %+v, want %+v", settings, got, want)
		}
	}
}

func TestOnlyLocalRequestsAreOpenByDefault(t *testing.T) {
	cfg := defaultConfig()
	for _, c := range []struct {
		host, forwardedFor string
		local              bool
	}{
		{"127.0.0.1:8080", "", true},
		{"[::1]:8080", "", true},
		{"LOCALHOST", "", true},
		{"n0.localhost:8080", "", true},
		{"127.0.0.1:8080", "192.0.2.9", false},
		{"0.0.0.0:8080", "", false},
		{"localhost.example.net", "", false},
	} {
		r := httptest.NewRequest(http.MethodGet, "/", nil)
		r.Host = c.host
		r.Header.Set("X-Forwarded-For", c.forwardedFor)
		var served, foreign bool
		cfg.HTTP.checkHost(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			served, foreign = true, isForeign(r.Context())
		})).ServeHTTP(httptest.NewRecorder(), r)
		if !served || foreign == c.local {
			t.Errorf("%+v: served %v, foreign %v", c, served, foreign)
		}
		if err := cfg.webSocketHostError(r, devices.Off, false); (err == nil) != c.local {
			t.Errorf("%+v: WebSocket without logins: %v", c, err)
		}
		if err := cfg.webSocketHostError(r, devices.Required, true); err != nil {
			t.Errorf("%+v: WebSocket with logins: %v", c, err)
		}
	}
}

func TestAConfiguredProtectionIsInForceOrRefused(t *testing.T) {
	load := func(settings string) (Config, error) {
		return LoadConfig(temp(t, "n.yaml", minimalConfig), nil, strings.Fields(settings))
	}
	for settings, want := range map[string]string{
		"mqtt.auth.jwt.keys=keys.json mqtt.auth.jwt.issuer=id":       "mqtt.auth.jwt.audience",
		"http.tls.cert=c http.tls.key=k http.tls.client_ca=ca.pem":   "http.tls.client_auth",
		"http.auth.admin_token_file=" + temp(t, "empty.token", "\n"): "is empty",
	} {
		if _, err := load(settings); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", settings, err, want)
		}
	}
	for settings, want := range map[string]bool{
		"":                             false,
		"wal.encryption.key_file=keys": true,
		"wal.encryption.key_file=keys wal.encryption.enabled=false": false,
	} {
		if cfg, err := load(settings); err != nil || cfg.WAL.Encryption.enabled() != want {
			t.Errorf("%q: %v, want encryption %v", settings, err, want)
		}
	}
}
