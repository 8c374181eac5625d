//go:build deploy

package kubernetes

import (
	"errors"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/api/client"
)

// TestInstallToTheFirstRow, by the commands that helm prints, on a Kubernetes that does not tell pods their zone.
func TestInstallToTheFirstRow(t *testing.T) {
	r := newRelease(t)
	began := time.Now()
	kubectl(t, "create", "secret", "generic", "receivers", "--from-literal", "ON_CALL_URL=http://127.0.0.1:8080/hook")
	notes := r.helm(t, "--set-file", "settings.files.alerts=../../../examples/settings/alerts.yaml", "--set", "settings.secret=receivers,settings.prune={all}",
		"--set", "config.cluster.init_closed=null") // the chart's default
	if log := kubectl(t, "logs", "job/sluice-settings", "--container", "apply"); !strings.Contains(log, "create receiver on-call") {
		t.Errorf("the settings were not applied:\n%s", log)
	}
	_, commands, _ := strings.Cut(notes, "Write and query a first reading:\n")
	lines := strings.Split(commands, "\n")
	run(t, "", "sh", "-c", lines[0])
	if out := run(t, "", "sh", "-c", lines[1]); !strings.Contains(out, "21.5") {
		t.Fatalf("the row is not there:\n%s", out)
	}
	t.Logf("helm install to the first row: %v", time.Since(began).Round(100*time.Millisecond))

	if state := kubectl(t, "exec", "sluice-0", "--", "/sluice", "cluster", "security"); !strings.Contains(state, "the cluster is closed") {
		t.Errorf("a new cluster is open:\n%s", state)
	}
	for _, first := range []string{lines[3], lines[5]} { // a token for the operator, and one for a device
		run(t, "", "sh", "-c", first)
	}

	r.whole(t, 3)
	for _, p := range pods(t) {
		if n := p.Status.ContainerStatuses[0].RestartCount; n > 0 {
			t.Errorf("%s was restarted %d times", p.Metadata.Name, n)
		}
	}
	_, err := r.client(t, get(t, "service/sluice", "{.spec.clusterIP}"), "").Status(t.Context())
	if e := (*client.Error)(nil); !errors.As(err, &e) || e.Status != http.StatusUnauthorized {
		t.Errorf("without a token: %v", err)
	}
}
