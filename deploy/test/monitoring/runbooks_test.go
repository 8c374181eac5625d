//go:build deploy

package monitoring

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/sluice-iot/sluice/e2e/faults/disk"
	"github.com/sluice-iot/sluice/e2e/faults/zones"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/internal/testing/pgtest"
	"github.com/sluice-iot/sluice/internal/testing/testbin"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
	"github.com/sluice-iot/sluice/wal"
)

// drills cause the fault of each runbook and follow it.
var drills = map[string]func(*drill){
	"node-lost": nodeLost, "zone-lost": zoneLost, "quorum-lost": quorumLost, "down": down, "node-restarting": nodeRestarting,
	"database-down": databaseDown, "backlog-growing": backlogGrowing, "disk-filling": diskFilling, "data-damaged": dataDamaged,
	"high-error-rate": highErrorRate, "high-latency": highLatency, "failed-deployment": failedDeployment, "clock-skew": clockSkew,
	"certificate-expiring": certificateExpiring, "network-degraded": networkDegraded, "metrics-missing": metricsMissing, "status-alarm": statusAlarm,
	"memory-filling": memoryFilling, "critical-alarm": criticalAlarm,
}

// fourNodes has two in the zone c, n2 and n3.
var fourNodes = []string{"a", "b", "c", "c"}

func nodeLost(d *drill) {
	d.opt.Zones = fourNodes
	d.start()
	d.kill(3)
	d.paged(`node="n3", zone="c"`)
	d.run("Diagnosis", "node n3 (zone c) is dead", "running: false")
	d.remedy("Start the service", 4)
	d.kill(2)
	d.paged(`node="n2"`)
	d.remedy("Evict a lost node", 3)
}

func zoneLost(d *drill) {
	d.opt.Zones = fourNodes
	d.start()
	d.kill(2, 3)
	d.paged(`zone="c"`)
	d.run("Diagnosis", "node n2 (zone c) is dead", "node n3 (zone c) is dead", `zone="c"} => 0`)
	d.remedy("Start its nodes", 4)
}

func quorumLost(d *drill) {
	d.start()
	d.kill(0, 1)
	d.paged("")
	d.run("Diagnosis", "4 of 4 shards have no leader", "no quorum")
	d.remedy("Start the missing nodes", 3)
}

func down(d *drill) {
	d.start()
	d.kill(0, 1, 2)
	d.paged(`cluster_id!=""`)
	d.run("Diagnosis", "connection refused", "exit code 1")
	d.remedy("Start all nodes", 3)
}

func nodeRestarting(d *drill) {
	d.opt.Zones = fourNodes
	d.start()
	for i := range 4 {
		d.kill(3)
		must(d.T, d.nodes[3].Start())
		must(d.T, d.prom.Await(d.Context(), fmt.Sprint("changes(sluice_node_start_timestamp_seconds[1h]) > ", i)))
	}
	d.paged(`node="n3"`)
	d.run("Diagnosis", "=> 4")
	d.remedy("Remove the node", 3)
}

func (d *drill) withDatabase() *pgtest.Server {
	server := pgtest.Start(d.T, pgtest.Options{})
	d.opt.Database = server.Database(d.T)
	d.start()
	d.export("DATABASE="+d.opt.Database, "DATABASE_HOST="+host(d.nodes[0]))
	return server
}

func databaseDown(d *drill) {
	server := d.withDatabase()
	d.on("systemctl restart postgresql", func(*devcluster.Node) (string, error) { return "", server.Restart() })
	must(d.T, server.Kill())
	d.paged("")
	d.run("Diagnosis", "database: store unavailable", "backlog n0", "no response")
	d.remedy("Start the service", 3, "last_flush")
}

func backlogGrowing(d *drill) {
	d.withDatabase()
	db, err := pgx.Connect(d.Context(), d.opt.Database+"&application_name=forgotten")
	must(d.T, err)
	defer db.Close(context.Background())
	_, err = db.Exec(d.Context(), "begin; lock table telemetry in share mode") // as create index does
	must(d.T, err)
	d.paged("")
	pid := fmt.Sprint(db.PgConn().PID())
	d.run("Diagnosis", "backlog n0", pid, "forgotten", "(1 row)")
	d.export("PID=" + pid)
	d.remedy("End the session", 3)
}

func diskFilling(d *drill) {
	data := filepath.Join(d.opt.Dir, "n1")
	d.export("PATH="+os.Getenv("PATH"), "DIR="+data)
	_, err := d.try(`mkdir "$DIR" && mount -t tmpfs -o size=512m,nr_inodes=100k drill "$DIR"`)
	must(d.T, err)
	d.Cleanup(func() { unmount(d.T, data) })
	d.start()
	_, err = d.try(`mkdir "$DIR/damaged-1" && fallocate -l $(($(df --output=avail -k "$DIR" | sed 1d) - 65536))KiB "$DIR/damaged-1/wal"`)
	must(d.T, err)
	d.paged(`node="n1", severity="warning"`)
	d.run("Diagnosis", "damaged-1", "backlog n1")
	d.remedy("Delete corrupt files", 3, "damaged-1")
}

func memoryFilling(d *drill) {
	d.opt.Environ = []string{"SLUICE_NODE_MEMORY_MIB=192"}
	d.start()
	d.export(`FILTER=attributes.firmware = "broken"`)
	var sensors []string
	for i := range 200 {
		sensors = append(sensors, fmt.Sprintf(`"s%d":1`, i))
	}
	for i := 0; ; i++ {
		body := fmt.Sprintf(`{"device_id":"boot-%d","metadata":{"firmware":"broken"},"sensors":{%s}}`, i, strings.Join(sensors, ","))
		res, err := http.Post("http://"+d.nodes[0].HTTP+"/api/v1/telemetry", "application/json", strings.NewReader(body))
		must(d.T, err)
		res.Body.Close()
		if res.StatusCode == http.StatusOK {
			continue
		}
		if status, _ := d.try("sluice status"); strings.Contains(status, "refusing new devices") {
			break
		}
	}
	d.paged("")
	d.run("Diagnosis", "devices with")
	d.remedy("Delete unwanted devices", 3)
}

func unmount(t *testing.T, dir string) {
	if out, err := exec.Command("umount", dir).CombinedOutput(); err != nil {
		t.Errorf("%v: %s", err, out)
	}
}

func dataDamaged(d *drill) {
	d.start()
	must(d.T, d.prom.Await(d.Context(), `min(sluice_wal_written_bytes_total) > 64 * 1024`))
	n := d.nodes[1]
	d.kill(1)
	st, err := wal.Stat(n.Data)
	must(d.T, err)
	largest := slices.MaxFunc(st.Segments, func(a, b wal.SegmentStats) int { return int(a.Used - b.Used) })
	f, err := os.OpenFile(filepath.Join(n.Data, "wal", largest.Name), os.O_WRONLY, 0)
	must(d.T, err)
	_, err = f.WriteAt(make([]byte, 4096), 8192)
	must(d.T, errors.Join(err, f.Close(), n.Start()))
	d.paged(`node="n1", kind="log"`)
	d.run("Diagnosis", "damage n1")
	d.remedy("Keep the node", 3)
}

func highErrorRate(d *drill) {
	d.start()
	const policy = "rules:\n- {allow: connect, clients: '*'}\n- {allow: publish, topics: '%s/#'}\n"
	good, bad := filepath.Join(d.TempDir(), "good.yaml"), filepath.Join(d.TempDir(), "bad.yaml")
	must(d.T, errors.Join(os.WriteFile(good, fmt.Appendf(nil, policy, "devices"), 0o600), os.WriteFile(bad, fmt.Appendf(nil, policy, "device"), 0o600)))
	d.export("POLICY=site", "FILE="+good)
	_, err := d.try("sluice policy set site " + bad)
	must(d.T, err)
	d.paged(`kind="mqtt"`)
	d.run("Diagnosis", `outcome="refused"`, `reason="not_authorized"`, "devices/", "site")
	d.remedy("Restore a policy", 3)
}

func highLatency(d *drill) {
	d.opt.Zones = fourNodes
	disks := map[string]*disk.Disk{}
	for i := range fourNodes {
		id := fmt.Sprint("n", i)
		one, err := disk.Mount(filepath.Join(d.opt.Dir, "disks", id), filepath.Join(d.opt.Dir, id))
		must(d.T, err)
		d.Cleanup(func() { must(d.T, one.Close()) })
		disks[id] = one
	}
	d.opt.Environ = []string{"SLUICE_WAL_SEGMENT_MIB=4"}
	d.start()
	for _, one := range disks {
		one.Inject(disk.Fault{Op: disk.OpSync, Suffix: ".wal", Delay: 450 * time.Millisecond})
	}
	d.on("systemctl stop backup", func(n *devcluster.Node) (string, error) { disks[n.ID].Heal(); return "", nil })
	d.export("UNIT=backup")
	d.paged(`step="ack"`)
	d.run("Diagnosis", "node:sluice_sync_seconds:mean{", "load average")
	d.remedy("Stop competing disk activity", 4)

	disks["n3"].Inject(disk.Fault{Op: disk.OpSync, Suffix: ".wal", Delay: 200 * time.Millisecond})
	d.paged(`step="sync", node="n3"`)
	d.remedy("Remove a slow node", 3)
}

// A package is a file with the name of a program.
func failedDeployment(d *drill) {
	packages := d.TempDir()
	for version, path := range map[string]string{"v1": program(d.T, "v1"), "v2": program(d.T, "v2"), "v3": "/bin/false"} {
		must(d.T, os.WriteFile(filepath.Join(packages, "sluice-"+version+".deb"), []byte(path), 0o600))
	}
	var refuses atomic.Bool
	d.on("dpkg -i sluice.deb", func(n *devcluster.Node) (string, error) {
		path, err := os.ReadFile(filepath.Join(d.machines, host(n), "sluice.deb"))
		if n.ID == "n1" && refuses.Load() {
			return "", errors.New("dpkg: the database is locked by another process")
		}
		n.Cmd[0] = string(path)
		return "", err
	})
	d.start()
	d.export("PACKAGES="+packages, "BEFORE=v1", "RELEASE=v2")
	fails := func(version string) {
		d.Helper()
		testenv.Eventually(d.T, "the check passes", func() error { // a rollout that has lost the node that it asked keeps others out for a minute
			out, err := d.try("RELEASE=" + version + "\n" + strings.Replace(sections(d.T, d.page)["Resume the upgrade"], "--exec", "--timeout 30s --exec", 1))
			if err == nil {
				d.Fatalf("the rollout has not failed:\n%s", out)
			} else if !strings.Contains(out, "nodes are done") {
				return err
			}
			return nil
		})
	}

	fails("v3") // which does not start
	must(d.T, d.prom.AwaitFiring(d.Context(), "SluiceNodeLost"))
	d.others = []string{"SluiceNodeLost", "SluiceZoneLost", "SluiceNodeRestarting"} // n0 is all of its zone, and starts four times
	must(d.T, d.prom.AwaitFiring(d.Context(), "SluiceZoneLost"))
	d.remedy("Roll back", 3, "all 3 nodes run v1")

	refuses.Store(true)
	fails("v2")
	d.paged("")
	d.run("Diagnosis", "v2 on n0", "v1 on n1, n2")
	d.remedy("Roll back", 3, "all 3 nodes run v1")
	fails("v2")
	d.paged("")
	refuses.Store(false)
	d.remedy("Resume the upgrade", 3, "all 3 nodes run v2")
}

func clockSkew(d *drill) {
	file := filepath.Join(d.TempDir(), "clock")
	set := func(ms string) error {
		return errors.Join(os.WriteFile(file+".new", []byte(ms), 0o600), os.Rename(file+".new", file))
	}
	d.opt.Binary = testbin.Mutations(d.T)
	d.opt.Prefix = func(i int) []string {
		if i != 2 {
			return nil
		}
		return []string{"env", clock.Env + "=" + file}
	}
	done := func(*devcluster.Node) (string, error) { return "", nil }
	d.on("chronyc tracking", func(*devcluster.Node) (string, error) { return "", errors.New("506 Cannot talk to daemon") })
	d.on("systemctl enable --now chrony", done)
	d.on("chronyc waitsync 30", done)
	d.on("chronyc makestep", func(n *devcluster.Node) (string, error) {
		if n.ID != "n2" {
			return "", nil
		}
		return "", set("0")
	})
	d.start()
	must(d.T, set("-600000"))
	d.paged(`node="n2"`)
	d.run("Diagnosis", "node n2: its system clock is 10 min behind")
	d.remedy("Set the clock", 3)
}

func certificateExpiring(d *drill) {
	dir := filepath.Join(d.machines, "127.0.0.1")
	withCertificate(d.T, &d.opt, dir, 90*day)
	d.start()
	cert, key := issue(d.T, 5*day) // 85 days later
	must(d.T, errors.Join(os.Rename(key, dir+"/mqtt.key"), os.Rename(cert, dir+"/mqtt.pem")))
	d.paged(`node="n0", setting="mqtt.tls", severity="warning"`)
	cert, key = issue(d.T, 365*day)
	d.export("CERT=/etc/sluice/mqtt.pem", "KEY=/etc/sluice/mqtt.key", "NEW_CERT="+cert, "NEW_KEY="+key)
	d.run("Diagnosis", "mqtt.pem expires in 4 days", "notAfter=")
	d.remedy("Install the new certificate", 3)
}

func networkDegraded(d *drill) {
	network, err := zones.New(3)
	must(d.T, err)
	d.Cleanup(func() { must(d.T, network.Close()) })
	d.opt.Hosts, d.opt.Prefix = []string{network.Host(0), network.Host(1), network.Host(2)}, network.Prefix
	d.start()
	d.export("PEER="+network.Host(1), "ROUTE=blackhole "+network.Host(1))
	_, err = d.try(`ssh ` + network.Host(0) + ` "sudo ip route add $ROUTE"`)
	must(d.T, err)
	d.paged("")
	d.export("NODE=n0")
	d.run("Diagnosis", `member="n1", node="n0"} => +Inf`, "blackhole "+network.Host(1))
	d.remedy("Remove an incorrect route", 3)
}

func metricsMissing(d *drill) {
	d.start()
	must(d.T, d.prom.Scrape(d.nodes[0].HTTP, d.nodes[1].HTTP))
	d.paged(`node="n2"`)
	d.export("TARGETS=" + d.prom.Targets)
	d.run("Diagnosis", `node="n2"`, d.nodes[1].HTTP+"/metrics")
	d.remedy("Add the target", 3)
}

func statusAlarm(d *drill) {
	var refused atomic.Bool
	receiver := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if !refused.Swap(true) {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	}))
	d.Cleanup(receiver.Close)
	d.opt.Environ = []string{"SLUICE_ALERTS_WEBHOOK_URL=" + receiver.URL, "SLUICE_ALERTS_WEBHOOK_ATTEMPTS=1", "SLUICE_ALERTS_WEBHOOK_SECRET=only-for-this-drill"}
	d.start()
	d.raiseAnomaly(d.T)
	d.paged("")
	d.run("Diagnosis", "could not be delivered")
	d.remedy("Recover undelivered webhook events", 3, "out of physical range")
}

func criticalAlarm(d *drill) {
	d.start()
	d.export("REPOSITORY="+d.TempDir(), "SLUICE_BACKUP_KEY="+strings.Repeat("5a", 32))
	_, err := d.try(`sluice backup create "$REPOSITORY" --max-age 1s`)
	must(d.T, err)
	d.paged(`code="backup_overdue"`)
	d.run("Diagnosis", "no complete backup")
	d.remedy("Resume backups", 3)
}
