package e2e

import (
	"crypto/ed25519"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/internal/testing/testbin"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
	"github.com/sluice-iot/sluice/internal/testing/tlstest"
)

// TestExpiryFollowsTheAgreedTime on a node whose clock is a day behind or ahead, also after a restart and without the others.
func TestExpiryFollowsTheAgreedTime(t *testing.T) {
	t.Parallel()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	dir := t.TempDir()
	withClock, clockFile, keys := testbin.WithClock(t), filepath.Join(dir, "clock"), filepath.Join(dir, "keys.json")
	public, private, err := ed25519.GenerateKey(nil)
	must(err)
	set, err := json.Marshal(jose.JSONWebKeySet{Keys: []jose.JSONWebKey{{Key: public}}})
	must(err)
	must(os.WriteFile(keys, set, 0o600))
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.EdDSA, Key: private}, nil)
	must(err)
	signed := func(from, to time.Duration) string {
		text, err := jwt.Signed(signer).Claims(map[string]any{"iss": "test", "aud": "sluice", "sub": "lamp", "roles": "staff",
			"nbf": time.Now().Add(from).Unix(), "exp": time.Now().Add(to).Unix()}).Serialize()
		must(err)
		return text
	}
	ca := tlstest.New(t)
	ca.Issue("node", 2, "", "localhost")
	ca.Issue("valid", 3, "")
	ca.IssueAs("expired", func(c *x509.Certificate) {
		c.NotBefore, c.NotAfter = time.Now().Add(-48*time.Hour), time.Now().Add(-time.Minute)
	})
	port, err := devcluster.FreePorts(1)
	must(err)
	c := testcluster.Start(t, func(o *devcluster.Options) {
		o.Binary, o.Shards = withClock, 1
		o.Environ = []string{"SLUICE_HTTP_AUTH_ANONYMOUS=none", "SLUICE_HTTP_AUTH_JWT_ISSUER=test", "SLUICE_HTTP_AUTH_JWT_AUDIENCE=sluice",
			"SLUICE_HTTP_AUTH_JWT_KEYS=" + keys, "SLUICE_HTTP_AUTH_JWT_ALGORITHMS=EdDSA", "SLUICE_HTTP_AUTH_JWT_ROLES=staff=viewer",
			"SLUICE_MQTT_AUTH_JWT_KEYS=" + keys, "SLUICE_MQTT_AUTH_JWT_ALGORITHMS=EdDSA", "SLUICE_CLUSTER_INIT_CLOSED=false"}
		o.Prefix = func(i int) []string {
			if i > 0 {
				return nil
			}
			return []string{"env", clock.Env + "=" + clockFile, fmt.Sprintf("SLUICE_MQTT_TLS_LISTEN=127.0.0.1:%d", port), "SLUICE_MQTT_TLS_CERT=" + ca.Path("node.pem"),
				"SLUICE_MQTT_TLS_KEY=" + ca.Path("node.key"), "SLUICE_MQTT_TLS_CLIENT_CA=" + ca.Path("ca.pem"), "SLUICE_MQTT_TLS_CLIENT_AUTH=optional"}
		}
	})
	n := c.Nodes()[0]
	own := filepath.Join(n.Data, "admin.token")
	admin := func(args ...string) string {
		stdout, _, _ := try(t, append(args, "--token-file", own, "--api", "http://"+n.HTTP)...)
		return strings.TrimSpace(stdout)
	}
	status := func(token string) int {
		req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+n.HTTP+"/metrics", nil)
		must(err)
		req.Header.Set("Authorization", "Bearer "+token)
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			return 0
		}
		must(resp.Body.Close())
		return resp.StatusCode
	}
	setClock := func(off time.Duration) {
		must(os.WriteFile(clockFile+".new", fmt.Append(nil, off.Milliseconds()), 0o600))
		must(os.Rename(clockFile+".new", clockFile))
	}
	mqtt := func(id string, args ...string) bool {
		return publishes(t, fmt.Sprint(port), append(args, "--cafile", ca.Path("ca.pem"), "-V", "5", "-i", id, "-t", "devices/"+id+"/telemetry")...) == ""
	}
	certificate := func(name string) bool {
		return mqtt(name, "--cert", ca.Path(name+".pem"), "--key", ca.Path(name+".key"))
	}
	admin("device", "logins", "learn")
	token := admin("token", "create", "before", "--role", "viewer", "--expires", "1h")

	for side, off := range map[string]time.Duration{"behind": -24 * time.Hour, "ahead": 24 * time.Hour} {
		setClock(off)
		testenv.Eventually(t, "the alarm about a clock that is "+side, func() bool { return strings.Contains(admin("status"), side+" and is not used") })
		made, said, _ := try(t, "token", "create", side, "--role", "viewer", "--expires", "1h", "--token-file", own, "--api", "http://"+n.HTTP)
		end, err := time.Parse(time.RFC3339, regexp.MustCompile(`\d{4}-\S+Z`).FindString(said))
		if left := time.Until(end); err != nil || left < 0 || left > 2*time.Hour {
			t.Errorf("%s: a token for an hour expires in %v: %s", side, left, said)
		}
		for what, tc := range map[string]struct{ got, want bool }{
			"token":                   {status(token) == http.StatusOK, true},
			"token of this node":      {status(strings.TrimSpace(made)) == http.StatusOK, true},
			"JWT":                     {status(signed(-time.Hour, time.Hour)) == http.StatusOK, true},
			"expired JWT":             {status(signed(-25*time.Hour, -time.Hour)) == http.StatusOK, false},
			"future JWT":              {status(signed(23*time.Hour, 25*time.Hour)) == http.StatusOK, false},
			"JWT of a device":         {mqtt("lamp", "-u", signed(-time.Hour, time.Hour)), true},
			"expired JWT of a device": {mqtt("lamp", "-u", signed(-25*time.Hour, -time.Hour)), false},
			"certificate":             {certificate("valid"), true},
			"expired certificate":     {certificate("expired"), false},
		} {
			if tc.got != tc.want {
				t.Errorf("%s: %s accepted: %v, want %v", side, what, tc.got, tc.want)
			}
		}
	}

	// From its first answer on, a restarted node accepts nothing expired.
	expired := signed(-25*time.Hour, -time.Hour)
	restartUntil := func(want int) {
		must(n.Kill())
		setClock(-24 * time.Hour)
		must(n.Start())
		testenv.Eventually(t, fmt.Sprint("status ", want, " for a valid token"), func() bool {
			if status(expired) == http.StatusOK {
				t.Fatal("an expired JWT is accepted after a restart")
			}
			return status(token) == want
		})
	}
	restartUntil(http.StatusOK)
	must(c.Nodes()[1].Kill())
	must(c.Nodes()[2].Kill())
	restartUntil(http.StatusServiceUnavailable)
	secret, err := os.ReadFile(own)
	must(err)
	if got := status(strings.TrimSpace(string(secret))); got != http.StatusOK {
		t.Errorf("the node's own token gets %d while the time is not known", got)
	}
}
