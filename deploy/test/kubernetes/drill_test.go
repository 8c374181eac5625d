//go:build deploy

package kubernetes

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/sluice-iot/sluice/internal/testing/pgtest"
	"github.com/sluice-iot/sluice/internal/testing/tlstest"
)

// TestFiles has the embedded store, the Secret that the Job makes, and the zone from the Node. It begins with the
// release before.
func TestFiles(t *testing.T) {
	r := newRelease(t)
	r.helm(t, "--set", "image.tag=before")
	secret, id := r.key(t, "cluster-secret"), r.whole(t, 3).ClusterID
	l := publish(t)
	l.step(t, "new release and rollback", func(t *testing.T) {
		r.rolls(t, func() { r.helm(t) })
		r.rolls(t, func() { run(t, "", "helm", "rollback", "sluice", "1", "--wait", "--timeout", patience.String()) })
	})
	r.helm(t)
	r.whole(t, 3)
	t.Log(kubectl(t, "exec", "sluice-0", "--", "/sluice", "cluster", "upgrade"))
	l.tell()
	r.everyDay(t, l)
	l.step(t, "local Service", r.zoneLocal)
	l.step(t, "frozen node", r.frozen)
	l.step(t, "bad configuration", func(t *testing.T) {
		first := pods(t)[0].Metadata.UID
		r.helm(t, "--set", "config.store.retension=90d", "--wait=hookOnly")
		says(t, `unknown field "retension"`, "kubectl", "get", "pod/sluice-2", "-o", "jsonpath={.status.containerStatuses[0].lastState.terminated.message}")
		l.goesOn(t)
		r.helm(t)
		if r.whole(t, 3); pods(t)[0].Metadata.UID != first {
			t.Error("the rolling update has gone on")
		}
	})
	l.step(t, "lost volume", func(t *testing.T) {
		kubectl(t, "delete", "pvc/data-sluice-1", "pod/sluice-1")
		r.whole(t, 3)
	})
	l.step(t, "pause", func(t *testing.T) {
		r.helm(t, "--set", "replicas=0", "--force-conflicts") // with kubectl scale
		says(t, "[]", "kubectl", "get", "pods", "-l", "app.kubernetes.io/component=node", "-o", "jsonpath=[{.items[*].metadata.name}]")
		r.helm(t)
		r.whole(t, 3)
	})
	l.stop()
	t.Run("uninstall and install", func(t *testing.T) {
		run(t, "", "helm", "uninstall", "sluice", "--wait", "--cascade", "foreground", "--timeout", patience.String())
		r.helm(t)
	})
	if r.key(t, "cluster-secret") != secret || r.whole(t, 3).ClusterID != id {
		t.Error("the secret or the cluster is another one")
	}
	l.judge(t, r)
}

// TestDatabase has PostgreSQL, TLS on all ports, Secrets of the user's, and pods that are told their zone.
func TestDatabase(t *testing.T) {
	r := newRelease(t)
	define(t, "servicemonitor-crd")
	all, err := render(everything)
	must(t, err)
	run(t, all, "kubectl", "create", "--dry-run=server", "--validate=strict", "-f", "-")

	url := database(t)
	ca := tlstest.New(t)
	ca.IssueAs("nodes", func(c *x509.Certificate) {
		c.NotAfter = c.NotAfter.AddDate(1, 0, 0)
		c.DNSNames = strings.Fields("localhost sluice.iot.svc *.sluice-nodes.iot.svc sluice-0 sluice-1 sluice-2 sluice-3 sluice-4 sluice-5")
	})
	r.secret, r.tls = "mine", ca.Client("")
	r.tls.ServerName = "sluice.iot.svc"
	create := func(name string, from ...string) {
		kubectl(t, append([]string{"create", "secret", "generic", name}, from...)...)
	}
	create("tls", "--from-file=tls.crt="+ca.Path("nodes.pem"), "--from-file=tls.key="+ca.Path("nodes.key"), "--from-file=ca.crt="+ca.Path("ca.pem"))
	create("database", "--from-literal=uri="+strings.Replace(url, "127.0.0.1", "10.244.0.1", 1))
	create("mine", "--from-literal=cluster-secret=the-secret-of-this-drill", "--from-literal=admin-token=the-admin-token-of-this-drill", "--from-literal=viewer-token=the-viewer-token-of-this-drill")
	r.values = []string{"--set", "secret.existing=mine,database.secret=database,tls.secret=tls,tls.plainMQTT=true,zones.readNodes=false,serviceMonitor.enabled=true"}
	r.helm(t)
	if st := r.whole(t, 3); st.Store == "parquet" {
		t.Fatalf("the store is %s", st.Store)
	}
	conn, err := tls.Dial("tcp", get(t, "service/sluice", "{.spec.clusterIP}")+":8883", r.tls)
	must(t, err)
	must(t, conn.Close())
	for _, p := range pods(t) { // as the ServiceMonitor tells Prometheus to
		text, err := r.client(t, p.Status.PodIP, get(t, "servicemonitor/sluice", "{.spec.endpoints[0].authorization.credentials.key}")).Metrics(t.Context())
		if !strings.Contains(string(text), "sluice_wal_full 0") {
			t.Errorf("metrics of %s: %v", p.Metadata.Name, err)
		}
	}

	l := publish(t)
	r.everyDay(t, l)
	want := l.judge(t, r)
	db, err := pgx.Connect(t.Context(), url)
	must(t, err)
	defer db.Close(t.Context())
	eventually(t, func() error {
		var rows, distinct int
		err := db.QueryRow(t.Context(), "select count(*), count(distinct (device_id, sensor, time)) from telemetry").Scan(&rows, &distinct)
		if err != nil || rows != want || distinct != want {
			return fmt.Errorf("PostgreSQL has %d rows, %d different ones, want %d (%v)", rows, distinct, want, fmt.Sprint(err))
		}
		return nil
	})
}

// database starts a PostgreSQL that pods reach.
func database(t *testing.T) (url string) {
	t.Helper()
	_, err := pgtest.Find()
	must(t, err)
	rules := filepath.Join("/run", "pg_hba.conf") // of this mount namespace
	must(t, os.WriteFile(rules, []byte("host all all all trust\n"), 0o644))
	return pgtest.Start(t, pgtest.Options{Settings: []string{"listen_addresses = '127.0.0.1,10.244.0.1'", "hba_file = '" + rules + "'"}}).Database(t)
}
