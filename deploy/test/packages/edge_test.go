//go:build deploy

package packages

import (
	"runtime"
	"testing"

	"github.com/sluice-iot/sluice/deploy/test/engine"
)

// postReading sends a reading to the agent, with the account of the example configuration.
const postReading = `body='{"device_id":"pump-1","sensors":{"temperature":21.52}}'; exec 3<>/dev/tcp/127.0.0.1/80
printf 'POST /api/v1/telemetry HTTP/1.0\r\nAuthorization: Basic %s\r\nContent-Type: application/json\r\nContent-Length: %d\r\n\r\n%s' \
	"$(printf line-1:replace-this-password | base64)" ${#body} "$body" >&3; cat <&3`

func TestEdgePackage(t *testing.T) {
	const (
		pid       = "systemctl show -P MainPID sluice-edge"
		connected = "sluice-edge status | grep 'connected to'"
		cluster   = "systemd-run -u sluice sluice dev --edge --nodes 1 --shards 2 --simulate 0 --mqtt-port 2883 --data /root/dev; sluice probe ready --wait 4m"
	)
	m := boot(t)
	m.Run(t, "make", "-s", "build", "edge-packages", "EDGE_ARCHS="+runtime.GOARCH)
	m.put(t, "bin/sluice", "/usr/bin/sluice")
	m.put(t, "bin/dist/sluice-edge-"+runtime.GOARCH+".deb", "/root/edge.deb")

	t.Log("after the installation, one command connects the agent")
	m.sh(t, "apt-get install -y /root/edge.deb; systemctl is-active sluice-edge; sluice-edge check")
	m.refuses(t, "su nobody -s /bin/cat /etc/sluice-edge/edge.yaml", "Permission denied")
	m.sh(t, cluster)
	m.sh(t, "sluice gateway create plant --devices 'pump-*' | grep -o 'sluice-edge enroll .*' | sh -e")
	m.until(t, connected)
	first := m.sh(t, pid)
	edgeIsConfined(t, m, first)

	t.Log("a reload refuses an invalid file, and applies the uncommented example")
	m.refuses(t, "echo 'queue: {max_size: 1}' >/etc/sluice-edge/edge.yaml; systemctl reload sluice-edge", "failed")
	m.until(t, "journalctl -u sluice-edge | grep 'edge.yaml:1.*max_size'")
	m.sh(t, `sed -E 's/^#([a-z]|  )/\1/; s/listen: ""/listen: "127.0.0.1:80"/' /usr/share/sluice-edge/edge.yaml >/etc/sluice-edge/edge.yaml
		systemctl reload sluice-edge; systemctl stop sluice`)
	m.until(t, "bash -c ': </dev/tcp/127.0.0.1/80'")
	m.sh(t, "test $("+pid+") = "+first)
	engine.Has(t, m.Run(t, "podman", "exec", m.name, "bash", "-c", postReading), "HTTP/1.0 20")

	t.Log("the backlog survives a crash, an upgrade, removal and a reboot")
	const install = "apt-get install -y --reinstall /root/edge.deb"
	for _, step := range []string{"kill -9 " + first, install, "apt-get remove -y sluice-edge; " + install, "apt-get purge -y sluice-edge; " + install} {
		before := m.sh(t, pid)
		m.sh(t, step)
		m.until(t, "test ! -e /proc/"+before+"; grep ^clients /etc/sluice-edge/edge.yaml; sluice-edge status --json | grep '\"backlog\":1,'")
	}
	m.Run(t, "podman", "restart", "-t", "120", m.name)
	m.booted(t)
	m.sh(t, cluster)
	m.until(t, "test $(sluice query pump-1 | grep -c 21.52) = 1")
}

func edgeIsConfined(t *testing.T, m *machine, pid string) {
	t.Helper()
	if out := m.sh(t, "systemd-analyze verify sluice-edge.service; find /var/lib/sluice-edge ! -user sluice-edge"); out != "" {
		t.Error(out)
	}
	t.Log(m.sh(t, "systemd-analyze security --threshold 30 sluice-edge >/root/security; tail -n 1 /root/security"))
	const dialout = "Groups:\t20 "
	engine.Has(t, m.sh(t, "cat /proc/"+pid+"/status"), "Seccomp:\t2", "NoNewPrivs:\t1", "Uid:\t"+m.sh(t, "id -u sluice-edge"), dialout)
	engine.Has(t, m.sh(t, "systemctl show -P SystemCallFilter sluice-edge"), " adjtimex ")
	m.sh(t, "! systemctl show -P After sluice-edge | grep -e network -e time-sync")
}
