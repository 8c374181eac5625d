package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/sluice-iot/sluice/internal/testing/testenv"
	"github.com/sluice-iot/sluice/internal/testing/tlstest"
)

// TestAClaimOpensNoClosedPort: clients are asked for certificates of any authority then, and those of the node's own
// count as before.
func TestAClaimOpensNoClosedPort(t *testing.T) {
	t.Parallel()
	ca, others := tlstest.New(t), tlstest.New(t)
	c, ports := secured(t, ca, "SLUICE_MQTT_TLS_CLIENT_AUTH=required", "SLUICE_MQTT_TLS_CLIENT_CA="+ca.Path("ca.pem"))
	ca.Issue("lamp", 3, "")
	others.Issue("shared", 4, "")
	others.Issue("stranger", 5, "")
	n, file := c.Nodes()[0], filepath.Join(t.TempDir(), "lamps.yaml")
	if err := os.WriteFile(file, []byte(lampTemplate), 0o600); err != nil {
		t.Fatal(err)
	}
	as := func(port string, a *tlstest.Authority, name string) string {
		return publishes(t, port, "--cafile", ca.Path("ca.pem"), "--cert", a.Path(name+".pem"), "--key", a.Path(name+".key"), "-i", name, "-t", "devices/"+name+"/telemetry", "-V", "5")
	}
	succeeds(t, n, "template", "set", "lamps", file)
	newClaim(t, n, "--certificate", others.Path("shared.pem"))
	for _, port := range ports {
		testenv.Eventually(t, "the claim is known", func() bool { return strings.Contains(as(port, others, "shared"), "Not authorized") }) // to publish
		if why := as(port, others, "stranger"); !strings.Contains(why, "Bad User Name or Password") {
			t.Errorf("a stranger: %q", why)
		}
		if why := as(port, ca, "lamp"); why != "" {
			t.Errorf("a device: %s", why)
		}
	}
	wants(t, "refusals", succeeds(t, n, "clients", "refusals", "stranger"), "not signed by a CA in mqtt.tls.client_ca")
}
