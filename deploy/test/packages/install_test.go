//go:build deploy

package packages

import (
	"regexp"
	"strconv"
	"testing"

	"github.com/sluice-iot/sluice/deploy/test/engine"
)

// A node on port 443 with its secret in the file of variables.
const configure = `cat >/etc/sluice/sluice.yaml <<END
node: {id: n0, zone: a, data: /var/lib/sluice}
mqtt: {listen: "127.0.0.1:443"}
END
(umask 077; echo SLUICE_CLUSTER_SECRET=0123456789abcdef0123456789abcdef >/etc/sluice/sluice.env)`

const hasTheReading = "sluice query pump --from 2026-01-01T00:00:00Z | grep 21.52"

func TestLifeOfAPackage(t *testing.T) {
	// A release candidate, and a later commit with another example of the configuration.
	source := engine.Top(t).Clone(t)
	source.Run(t, "git", "tag", "v1.0.0-rc.1")
	revision := source.Run(t, "git", "rev-parse", "--short=12", "HEAD")
	engine.Has(t, source.Run(t, "make", "-s", "packages", "DIST=bin/old"), "1.0.0~rc.1\n")
	source.Run(t, "sh", "-ec", "echo '# new' >>deploy/sluice.yaml; git commit -qam later")
	engine.Has(t, source.Run(t, "make", "-s", "packages"), "1.0.0~rc.1+git2")

	for _, f := range []struct{ format, install, upgrade, downgrade, verify, remove string }{
		{"deb", "apt-get install -y", "apt-get install -y", "apt-get install -y --allow-downgrades", "dpkg --verify sluice", "apt-get purge -y sluice"},
		// Debian's rpm does not know the files of Debian's packages, /bin/sh among them.
		{"rpm", "rpm -i --nodeps", "rpm -U --nodeps", "rpm -U --nodeps --oldpackage", "rpm -V --nodeps sluice", "rpm -e sluice"},
	} {
		t.Run(f.format, func(t *testing.T) {
			m := boot(t)
			older, newer := " /root/old."+f.format, " /root/new."+f.format
			m.put(t, source.Dir+"/bin/old"+shipped[len("bin/dist"):]+"."+f.format, older[1:])
			m.put(t, source.Dir+"/"+shipped+"."+f.format, newer[1:])

			t.Log("installed, it does not run, and the example's secret does not start it")
			engine.Has(t, m.sh(t, f.install+older), "systemctl enable --now sluice")
			engine.Has(t, m.sh(t, "sluice version"), "sluice v1.0.0-rc.1 (revision "+revision+")")
			m.refuses(t, "systemctl is-active sluice", "inactive")
			m.refuses(t, "su nobody -s /bin/cat /etc/sluice/sluice.yaml", "Permission denied")
			m.refuses(t, "systemctl start sluice", "failed")
			m.until(t, "journalctl -u sluice | grep cluster.secret")

			m.sh(t, "systemctl stop sluice; "+configure)
			m.sh(t, `systemctl enable --now sluice; sluice cluster init --wait-for 1 --replicas 1 --shards 2; sluice probe ready --wait 4m
				printf 'device_id,timestamp,temperature\npump,2026-01-02T00:00:00Z,21.52\n' >/root/one.csv; sluice import /root/one.csv`)
			m.sh(t, hasTheReading)
			isConfined(t, m)

			t.Log("killed, it comes back; after a boot, too")
			m.sh(t, "kill -9 "+m.pid(t))
			m.until(t, hasTheReading)
			m.Run(t, "podman", "restart", "-t", "120", m.name)
			m.booted(t)
			m.until(t, hasTheReading)

			t.Log("an upgrade and a downgrade leave configuration and process alone")
			const state = "sha256sum /etc/sluice/*; stat -c '%n %a %U:%G' /etc/sluice /etc/sluice/*; systemctl is-enabled sluice; systemctl cat sluice | grep MemoryMax"
			m.sh(t, "mkdir /etc/systemd/system/sluice.service.d; printf '[Service]\nMemoryMax=2G\n' >/etc/systemd/system/sluice.service.d/override.conf; systemctl daemon-reload")
			before := m.sh(t, state)
			for _, step := range []struct{ command, version string }{{f.upgrade + newer, "version v1.0.0-rc.1-1-g"}, {f.downgrade + older, "version v1.0.0-rc.1,"}} {
				pid := m.pid(t)
				engine.Has(t, m.sh(t, step.command), "systemctl restart sluice")
				if after := m.sh(t, state); after != before || m.pid(t) != pid || m.sh(t, f.verify) != "" {
					t.Fatalf("%s: process %s has become %s, and\n%s\nhas become\n%s", step.command, pid, m.pid(t), before, after)
				}
				engine.Has(t, m.sh(t, "systemctl restart sluice; sluice probe ready --wait 4m; sluice status"), step.version)
				m.sh(t, hasTheReading)
			}

			t.Log("a data directory elsewhere")
			m.sh(t, "systemctl stop sluice; mv /var/lib/sluice /srv/sluice; sed -i s,/var/lib/sluice,/srv/sluice, /etc/sluice/sluice.yaml; systemctl start sluice")
			m.until(t, "journalctl -u sluice | grep -i 'read-only file system'")
			m.sh(t, commands(t, "getting-started/install.md", "Data on another disk"))
			m.until(t, hasTheReading)

			t.Log("removed, it stops; installed again, it has its data")
			pid := m.pid(t)
			m.sh(t, f.remove)
			m.sh(t, "test ! -e /proc/"+pid+"; test ! -e /usr/bin/sluice; test ! -L /etc/systemd/system/multi-user.target.wants/sluice.service")
			m.sh(t, "touch /usr/local/bin/sluice")
			engine.Has(t, m.sh(t, f.install+newer), "/usr/local/bin/sluice is used instead")
			m.sh(t, "rm /usr/local/bin/sluice; systemctl start sluice")
			m.until(t, hasTheReading)
		})
	}
}

// isConfined looks at systemd's judgement of the unit, and at what the kernel says of the process.
func isConfined(t *testing.T, m *machine) {
	t.Helper()
	if out := m.sh(t, "systemd-analyze verify sluice.service"); out != "" {
		t.Error(out)
	}
	verdict := m.sh(t, "systemd-analyze security sluice | tail -n 1")
	t.Log(verdict)
	if exposure, err := strconv.ParseFloat(regexp.MustCompile(`\d+\.\d`).FindString(verdict), 64); err != nil || exposure > 3 {
		t.Errorf("want at most 3: %s", verdict)
	}
	pid := m.pid(t)
	engine.Has(t, m.sh(t, "cat /proc/"+pid+"/status"), "Seccomp:\t2", "NoNewPrivs:\t1", "CapBnd:\t0000000000000400", "Uid:\t"+m.sh(t, "id -u sluice"))
	m.refuses(t, "touch /proc/"+pid+"/root/etc/sluice/probe", "Read-only file system")
	engine.Has(t, m.Run(t, "podman", "exec", m.name, "bash", "-c", `exec 3<>/dev/tcp/127.0.0.1/8080; printf 'GET /metrics HTTP/1.0\r\n\r\n' >&3; cat <&3`), "\nprocess_start_time_seconds ")
}
