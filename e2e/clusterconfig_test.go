package e2e

import (
	"crypto/ed25519"
	"encoding/json"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

func TestOneNodeCannotGrantAccess(t *testing.T) {
	t.Parallel()
	testenv.Long(t)
	public, private, err := ed25519.GenerateKey(nil)
	keys, encodeErr := json.Marshal(jose.JSONWebKeySet{Keys: []jose.JSONWebKey{{Key: public}}})
	signer, signerErr := jose.NewSigner(jose.SigningKey{Algorithm: jose.EdDSA, Key: private}, nil)
	if err := errors.Join(err, encodeErr, signerErr); err != nil {
		t.Fatal(err)
	}
	nodes := testcluster.Start(t, func(o *devcluster.Options) {
		o.Shards = 1
		o.Environ = []string{
			"SLUICE_HTTP_AUTH_ANONYMOUS=none", "SLUICE_HTTP_AUTH_JWT_ISSUER=prod", "SLUICE_HTTP_AUTH_JWT_AUDIENCE=sluice",
			"SLUICE_HTTP_AUTH_JWT_KEYS=" + fileWith(t, string(keys)), "SLUICE_HTTP_AUTH_JWT_ALGORITHMS=EdDSA", "SLUICE_HTTP_AUTH_JWT_ROLES=staff=viewer",
			"SLUICE_MQTT_AUTH_JWT_ISSUER=prod", "SLUICE_MQTT_AUTH_JWT_KEYS=" + fileWith(t, string(keys)), "SLUICE_MQTT_AUTH_JWT_ALGORITHMS=EdDSA",
			"SLUICE_MQTT_AUTH_JWT_AUDIENCE=sluice", "SLUICE_CLUSTER_INIT_CLOSED=false",
		}
	}).Nodes()
	signedBy := func(issuer string) string {
		claims := map[string]any{"iss": issuer, "aud": "sluice", "sub": "ann", "roles": "staff", "exp": time.Now().Add(time.Hour).Unix()}
		token, err := jwt.Signed(signer).Claims(claims).Serialize()
		if err != nil {
			t.Fatal(err)
		}
		return token
	}
	may := func(n *devcluster.Node, issuer, path string) bool {
		return strings.HasPrefix(shadowHTTP(t, n, "GET", path, "", "Authorization", "Bearer "+signedBy(issuer)), "HTTP 200")
	}
	refusesDevice := func(n *devcluster.Node, issuer string) string {
		_, port, _ := strings.Cut(n.MQTT, ":")
		return publishes(t, port, "-V", "5", "-i", "ann", "-u", signedBy(issuer), "-t", "devices/ann/telemetry")
	}
	const forViewers, forAdmins = "/api/v1/devices", "/api/v1/tokens"
	shows := func(parts ...string) {
		t.Helper()
		testenv.Eventually(t, "cluster config shows "+parts[0], func() bool {
			return strings.Contains(strings.Join(strings.Fields(asAdmin(t, nodes[0], "cluster config")), " "), strings.Join(parts, " "))
		})
	}
	shows("http.auth.jwt.roles", "cluster", "staff=viewer", "-")

	restartWith(t, nodes[2], "http.auth.jwt.roles=staff=admin", "store.retention=36d")
	if may(nodes[2], "prod", forAdmins) || !may(nodes[2], "prod", forViewers) {
		t.Error("a node follows its own roles")
	}
	shows("http.auth.jwt.roles", "cluster", "staff=viewer", "n2: staff=admin")
	shows("store.retention", "cluster", "0s", "n2: 36d")

	restartWith(t, nodes[1], "http.auth.jwt.roles=staff=admin")
	restartWith(t, nodes[0], "http.auth.jwt.roles=staff=admin")
	for _, n := range nodes {
		testenv.Eventually(t, "the rolled out roles apply", func() bool { return may(n, "prod", forAdmins) })
	}

	restartWith(t, nodes[2], "http.auth.jwt.issuer=staging", "mqtt.auth.jwt.issuer=staging")
	if may(nodes[2], "staging", forViewers) {
		t.Error("a node trusts an issuer of its own")
	}
	asAdmin(t, nodes[0], "device logins learn")
	testenv.Eventually(t, "another node accepts the issuer in force", func() bool { return refusesDevice(nodes[0], "prod") == "" })
	wants(t, "a device of the node's own issuer", refusesDevice(nodes[2], "staging"), "unavailable")
}
