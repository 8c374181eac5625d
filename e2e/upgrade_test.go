package e2e

import (
	"encoding/json"
	"os"
	"slices"
	"strings"
	"testing"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
	"github.com/sluice-iot/sluice/internal/testing/tlstest"
)

// TestAnUpgradeLocksNobodyOut: with the configuration of an earlier release everybody may do what they could, and the
// status says what is open. What it recommends closes it.
func TestAnUpgradeLocksNobodyOut(t *testing.T) {
	t.Parallel()
	validate := testcluster.Command(t, "config", "validate", "testdata/releases/4e0a2cd.yaml")
	validate.Env = append(os.Environ(), "SLUICE_CLUSTER_SECRET=0123456789abcdef0123456789abcdef", "SLUICE_CLUSTER_LISTEN=127.0.0.1:7400", "SLUICE_CLUSTER_GOSSIP=127.0.0.1:7401", "SLUICE_CLUSTER_SEEDS=127.0.0.1:7401") // it names another machine
	if out, err := validate.CombinedOutput(); err != nil {
		t.Errorf("its configuration: %v\n%s", err, out)
	}

	ca := tlstest.New(t)
	ca.Issue("press", 3, "")
	ca.Issue("other", 4, "")
	c, ports := secured(t, ca, "SLUICE_MQTT_TLS_CLIENT_CA="+ca.Path("ca.pem"), "SLUICE_MQTT_TLS_CLIENT_AUTH=optional", "SLUICE_MQTT_TLS_IDENTITY=common_name")
	n := c.Nodes()[1]
	as := func(name string) []string {
		return []string{"--cafile", ca.Path("ca.pem"), "--cert", ca.Path(name + ".pem"), "--key", ca.Path(name + ".key")}
	}
	_, plain, _ := strings.Cut(n.MQTT, ":")
	for _, k := range []struct {
		what, port string
		args       []string
	}{
		{"plain, for another device", plain, []string{"-i", "x", "-t", "devices/press/telemetry"}},
		{"with a user name and password that mean nothing", plain, []string{"-i", "press", "-u", "fleet", "-P", "x", "-t", "devices/press/telemetry"}},
		{"TLS without a certificate", ports[0], []string{"--cafile", ca.Path("ca.pem"), "-V", "5", "-i", "y", "-t", "devices/press/telemetry"}},
		{"TLS with one, and another client id", ports[2], append(as("press"), "-i", "tool", "-t", "devices/other/telemetry")},
	} {
		if why := publishes(t, k.port, k.args...); why != "" {
			t.Errorf("%s: %s", k.what, why)
		}
	}
	succeeds(t, n, "device", "attributes", "set", "press", "room=b12")

	notes := func() string {
		var st v1.Status
		testenv.Eventually(t, "all nodes report, without alarms", func() bool { // a stalled node is left out, or suspected
			st = v1.Status{}
			if err := json.Unmarshal([]byte(succeeds(t, n, "status", "--json")), &st); err != nil {
				t.Fatal(err)
			}
			if len(st.Alarms) > 0 {
				t.Logf("alarms: %q", st.Alarms)
			}
			return len(st.Alarms) == 0 && !slices.ContainsFunc(st.Nodes, func(x v1.Node) bool { return x.Backlog == nil })
		})
		return strings.Join(st.Notices, "\n")
	}
	wants(t, "what is open", notes(), "the HTTP API is open", "sluice token create", "MQTT is open", "sluice device logins learn", "(n0, n1, n2)")
	succeeds(t, n, "device", "logins", "learn")
	pump := []string{"-i", "pump", "-u", "fleet", "-P", "x", "-t", "devices/pump/telemetry"} // as all others of its kind
	testenv.Eventually(t, "the device is learned", func() bool {
		if why := publishes(t, plain, pump...); why != "" {
			t.Errorf("while devices are learned: %s", why)
		}
		return strings.Contains(succeeds(t, n, "device", "credentials"), "pump")
	})
	succeeds(t, n, "device", "logins", "required")
	testenv.Eventually(t, "MQTT is closed", func() bool {
		return publishes(t, plain, "-i", "x", "-t", "devices/press/telemetry") != "" && !strings.Contains(notes(), "MQTT is open")
	})
	if why := publishes(t, plain, pump...); why != "" {
		t.Errorf("afterwards, pump: %s", why)
	}
	for _, name := range []string{"press", "other"} { // nobody has to register what client_ca has signed
		if why := publishes(t, ports[2], append(as(name), "-i", name, "-t", "devices/"+name+"/telemetry")...); why != "" {
			t.Errorf("afterwards, %s: %s", name, why)
		}
	}
}
