//go:build deploy

package monitoring

import (
	"maps"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/goccy/go-yaml"
)

type rule struct {
	Record, Alert, Expr string
	Labels, Annotations map[string]string
}

func read(t *testing.T, path string) string {
	t.Helper()
	b, err := os.ReadFile(path)
	must(t, err)
	return string(b)
}

func rules(t *testing.T) []rule {
	t.Helper()
	var file struct{ Groups []struct{ Rules []rule } }
	must(t, yaml.Unmarshal([]byte(read(t, rulesFile)), &file))
	if len(file.Groups) != 1 {
		t.Fatalf("%d groups: the order of the rules, and the chart, count on one", len(file.Groups))
	}
	return file.Groups[0].Rules
}

// alerts are by the name of their runbook.
func alerts(t *testing.T) map[string]string {
	out := map[string]string{}
	for _, r := range rules(t) {
		if r.Alert == "" {
			continue
		}
		page := strings.TrimSuffix(path.Base(r.Annotations["runbook_url"]), ".md")
		if out[page] != "" || r.Labels["severity"] == "" || r.Annotations["summary"] == "" {
			t.Errorf("%s needs a runbook of its own, a severity and a summary", r.Alert)
		}
		out[page] = r.Alert
	}
	return out
}

func TestPromtool(t *testing.T) {
	t.Parallel()
	for _, args := range [][]string{{"check", "rules", "--lint-fatal", rulesFile}, {"test", "rules", "../../prometheus/rules_test.yaml"}} {
		if out, err := exec.Command("promtool", args...).CombinedOutput(); err != nil {
			t.Errorf("promtool %s: %v\n%s", args, err, out)
		}
	}
}

func TestEveryAlertHasItsRunbookItsDrillAndItsUnitTest(t *testing.T) {
	all := alerts(t)
	for page, alert := range all {
		for file, want := range map[string]string{
			runbooks + page + ".md":              "`" + alert + "`",
			runbooks + "README.md":               "(" + page + ".md)",
			runbooks + "../guides/monitoring.md": "[`" + alert + "`](../runbooks/" + page + ".md)",
			"../../prometheus/rules_test.yaml":   `alertname="` + alert + `"`,
		} {
			if !strings.Contains(read(t, file), want) {
				t.Errorf("%s lacks %s", file, want)
			}
		}
	}
	if want, got := slices.Sorted(maps.Keys(all)), slices.Sorted(maps.Keys(drills)); !slices.Equal(got, want) {
		t.Errorf("there are drills for %v, and alerts for %v", got, want)
	}
	pages, _ := filepath.Glob(runbooks + "*.md")
	for _, file := range pages {
		if page := strings.TrimSuffix(filepath.Base(file), ".md"); all[page] == "" && page != "README" && page != "advisory" {
			t.Errorf("no alert leads to %s", file)
		}
	}
}
