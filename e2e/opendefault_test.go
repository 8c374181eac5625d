package e2e

import (
	"strings"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/node"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

func TestClosingEndsTheCredentialsOfAnonymousCallers(t *testing.T) {
	n := testcluster.Start(t, withShards(1), func(o *devcluster.Options) {
		o.Nodes = 1
		o.Edge = true
	}).Nodes()[0]
	anonymous := operatorAt{t, n, nil}
	holder := func(secret string) operatorAt {
		return operatorAt{t, n, []string{"SLUICE_TOKEN=" + strings.TrimSpace(secret)}}
	}
	owner := holder(runAsOwner(t, n, "token", "create", "owner", "--role", "admin"))
	colleague := holder(runAsOwner(t, n, "token", "create", "colleague", "--role", "admin"))
	guest := holder(stdoutOf(t, n, "token", "create", "guest", "--role", "admin"))
	kept := holder(stdoutOf(t, n, "token", "create", "kept", "--role", "viewer"))
	owner.run(0, "", "device register door --token")
	guest.run(0, "", "device register intruder --token")
	guest.run(0, "", "token create second --role admin")

	guest.run(0, "", "cluster invite stranger")
	guest.run(0, "", "gateway create shed --devices shed-*")

	owner.run(1, "", "cluster security close", "invitation/stranger", "2 device credentials", "token/guest", "token/second", "device/intruder")
	owner.run(1, "", "cluster security close --confirm", "--revoke-devices", "not closed")
	owner.run(0, "", "cluster security close --confirm --revoke-devices --keep token/kept", "the cluster is closed")
	for _, o := range []operatorAt{anonymous, guest} {
		o.run(1, "", "device list", "401")
	}
	kept.run(0, "", "device list")
	if list := colleague.run(0, "", "gateway list"); strings.Contains(list, "shed") {
		t.Errorf("the site that the guest has created is left:\n%s", list)
	}
	if list := colleague.run(0, "", "token list"); strings.Contains(list, "second") {
		t.Errorf("the token that the guest has created is left:\n%s", list)
	}
	for device, want := range map[string]bool{"door": false, "intruder": true} {
		if out := owner.run(0, "", "device credentials "+device); strings.Contains(out, "revoked") != want {
			t.Errorf("%s: want revoked %v:\n%s", device, want, out)
		}
	}
}

func TestAnExistingNodeIsNotOpenOnANetworkByDefault(t *testing.T) {
	n := testcluster.Start(t, withShards(1), func(o *devcluster.Options) { o.Nodes = 1 }).Nodes()[0]
	check := func(settings ...string) string {
		cfg, err := node.LoadConfig(n.Cmd[len(n.Cmd)-1], nil, settings)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := cfg.Check(t.Context(), time.Now()); err != nil {
			return err.Error()
		}
		return ""
	}
	const api, mqtt = "http.listen=0.0.0.0:1", "mqtt.websocket.listen=0.0.0.0:2"
	n.Terminate()
	wants(t, "the API", check(api, "http.advertise=n0:1"), "http.auth.anonymous to admin", "http.auth.anonymous to none")
	wants(t, "devices", check(mqtt), "cluster.init_closed to false", "device logins learn")
	if problem := check(api, "http.advertise=n0:1", "http.auth.anonymous=none", mqtt, "cluster.init_closed=false"); problem != "" {
		t.Errorf("with both settings: %s", problem)
	}

	if err := n.Start(); err != nil {
		t.Fatal(err)
	}
	testenv.Eventually(t, "the mode is set", func() bool {
		_, _, code := try(t, "device", "logins", "off", "--api", n.URL())
		return code == 0
	})
	n.Terminate()
	if problem := check(mqtt); problem != "" {
		t.Errorf("after sluice device logins off: %s", problem)
	}
}

func TestTheRestoreOfAnOpenClusterAsksForADecision(t *testing.T) {
	one := func(o *devcluster.Options) { o.Nodes = 1 }
	backups := newRepository(t)
	backups.run(t, testcluster.Start(t, withShards(1), one).Nodes()[0], "create")

	n := standby(t, func(o *devcluster.Options) {
		o.Nodes = 1
		o.Environ = append(o.Environ, "SLUICE_MQTT_AUTH_WEBHOOK_URL=http://127.0.0.1:1/unused")
	}).Nodes()[0]
	backups.refuses(t, n, "restart the nodes with cluster.init_closed", "restore", "--replicas", "1")

	n.Terminate()
	n.Cmd = append(n.Cmd, "--set", "cluster.init_closed=false")
	if err := n.Start(); err != nil {
		t.Fatal(err)
	}
	testenv.Eventually(t, "the node answers", func() bool {
		_, _, code := try(t, "cluster", "security", "--api", n.URL())
		return code == 0
	})
	backups.run(t, n, "restore", "--replicas", "1")
}
