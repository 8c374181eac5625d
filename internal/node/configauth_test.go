package node

import (
	"strings"
	"testing"

	"github.com/sluice-iot/sluice/internal/features/identity/devices"
	"github.com/sluice-iot/sluice/internal/lib/tlsfiles"
)

func TestWhoMayUseTheAPIIsCheckedAndToldWhileItIsOpen(t *testing.T) {
	const idp = "jwt: {issuer: 'https://id', audience: [sluice], keys: 'https://id/keys', roles: ['cn=a,dc=b=admin']}"
	for text, want := range map[string]string{
		"{}": "", "{anonymous: none, " + idp + "}": "", "{anonymous: root}": `invalid role "root"`,
		"{certificates: [alice=admin]}": "client certificates are not requested", "{certificates: [alice]}": `invalid role mapping "alice"`,
		"{jwt: {issuer: x}}": "is incomplete", "{jwt: {issuer: x, audience: [a], keys: f, roles: [a=viewer], algorithms: [HS256]}}": "HS256",
		"{jwt: {issuer: x, audience: [a], keys: f}}": "no roles are granted",
	} {
		cfg, err := LoadConfig(temp(t, "n.yaml", minimalConfig+"http: {auth: "+text+"}\n"), nil, nil)
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", text, err, want)
		}
		cfg.HTTP.Auth.Anonymous = cfg.anonymousRole()
		if open := cfg.HTTP.open(); err == nil && (len(open) == 1) != (text == "{}") {
			t.Errorf("%s: open is %q", text, open)
		}
	}
}

// TestWhatIsOpenToMQTTClientsIsTold with the configurations that let somebody in, and those that do not.
func TestWhatIsOpenToMQTTClientsIsTold(t *testing.T) {
	with := func(plain string, auth tlsfiles.ClientAuth) *MQTTConfig {
		return &MQTTConfig{Listen: plain, TLS: MQTTTLSConfig{Listen: "0.0.0.0:8883", ClientAuth: auth}}
	}
	for _, c := range []struct {
		cfg   *MQTTConfig
		mode  devices.Mode
		ruled bool
		want  string
	}{
		{with("0.0.0.0:1883", tlsfiles.ClientAuthRequired), devices.Off, false, "sluice device logins learn"},
		{with("", tlsfiles.ClientAuthOptional), devices.Off, false, "sluice device logins learn"},
		{with("", tlsfiles.ClientAuthRequired), devices.Off, false, ""},
		{with("0.0.0.0:1883", tlsfiles.ClientAuthNone), devices.Learn, false, "sluice device logins required"},
		{with("0.0.0.0:1883", tlsfiles.ClientAuthNone), devices.Learn, true, "sluice device logins required"},
		{with("0.0.0.0:1883", tlsfiles.ClientAuthNone), devices.Off, true, ""},
		{with("0.0.0.0:1883", tlsfiles.ClientAuthNone), devices.Required, false, ""},
	} {
		if got := strings.Join(c.cfg.open(c.mode, c.ruled), "\n"); !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%+v, %s, policies %v: %q, want %q", c.cfg, c.mode, c.ruled, got, c.want)
		}
	}
	for listen, want := range map[string]int{"": 1, "0.0.0.0:443": 0} {
		cfg := Config{MQTT: MQTTConfig{Listen: "0.0.0.0:1883"}, Shared: SharedConfig{Listen: listen}}
		if got := cfg.readable(devices.Required); len(got) != want || len(cfg.readable(devices.Off)) > 0 {
			t.Errorf("shared.listen %q: %q", listen, got)
		}
	}
}
