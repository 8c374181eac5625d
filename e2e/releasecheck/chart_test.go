package releasecheck

import (
	"bytes"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/goccy/go-yaml"

	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

// compareCharts renders both charts with each file of testdata/values.
func compareCharts(t *testing.T, before, after release) map[string]string {
	dir, err := exec.CommandContext(t.Context(), root+"deploy/tools.sh", "helm").Output()
	if err != nil {
		testenv.Missing(t, "deploy/tools.sh helm: %v", err)
	}
	helm := filepath.Join(strings.TrimSpace(string(dir)), "helm")
	files, err := filepath.Glob("testdata/values/*.yaml")
	must(t, err)
	earlier, later := before.chart(t), after.chart(t)
	differences := map[string]string{}
	for _, values := range files {
		a := render(t, helm, earlier, values)
		if a.code != 0 {
			t.Fatalf("the earlier chart refuses %s: %s", values, a.stderr)
		}
		b := render(t, helm, later, values)
		t.Logf("%s: %d bytes %s", values, len(b.stdout), b.stderr)
		if text := difference(a, b, time.Now()); text != "" {
			differences["chart with "+filepath.Base(values)] = text
		}
	}
	return differences
}

// chart returns the directory of the release's chart, whose files link to other parts of deploy.
func (r release) chart(t *testing.T) string {
	dir := root
	if r.commit != "" {
		dir = t.TempDir()
		output(t, output(t, nil, "git", "-C", root, "archive", r.commit, "deploy"), "tar", "-x", "-C", dir)
	}
	return filepath.Join(dir, "deploy/helm/sluice")
}

// render returns the lines that testdata/chart.jq prints for the resources.
func render(t *testing.T, helm, chart, values string) result {
	var stderr strings.Builder
	args := []string{"template", "sluice", chart, "--kube-version", "1.34.0", "--is-upgrade", "--values", values}
	cmd := exec.CommandContext(t.Context(), helm, args...)
	cmd.Stderr = &stderr
	manifests, err := cmd.Output()
	if err != nil {
		return result{stderr: stderr.String(), code: cmd.ProcessState.ExitCode()}
	}
	var resources []byte
	for manifest := range bytes.SplitSeq(manifests, []byte("\n---\n")) {
		resource, err := yaml.YAMLToJSON(manifest)
		must(t, err)
		resources = append(resources, resource...)
	}
	lines := strings.Lines(string(output(t, resources, "jq", "-r", "-f", "testdata/chart.jq")))
	return result{stdout: strings.Join(slices.Sorted(lines), "")}
}
