package doccheck

import (
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/sluice-iot/sluice/internal/lib/release"
)

const root = "../../.."

func readFile(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func TestVersionsAgree(t *testing.T) {
	for pattern, file := range map[string]string{
		`^version: (.*)`:    "deploy/helm/sluice/Chart.yaml",
		`^appVersion: (.*)`: "deploy/helm/sluice/Chart.yaml",
		`^version = "(.*)"`: "clients/python/pyproject.toml",
		`^## (\d+\.\S+)`:    "CHANGELOG.md",
		`VERSION=(.*)`:      "docs/getting-started/install.md",
		`sluice@v(.*)`:      "docs/getting-started/install.md",
		`sluice@v(.*)#`:     "docs/guides/python.md",
		`Revision: v(.*)`:   "deploy/argocd/application.yaml",
	} {
		if m := regexp.MustCompile("(?m)" + pattern).FindStringSubmatch(readFile(t, filepath.Join(root, file))); m == nil || m[1] != release.Version {
			t.Errorf("%s has %q, want version %s", file, m, release.Version)
		}
	}
}

func TestWorkflowsOnlyCallMake(t *testing.T) {
	for _, name := range []string{"test", "release"} {
		steps := regexp.MustCompile(`run: (.*)`).FindAllStringSubmatch(readFile(t, root+"/.github/workflows/"+name+".yml"), -1)
		for _, step := range steps {
			if !regexp.MustCompile(`^make( [a-z-]+)+$`).MatchString(step[1]) {
				t.Errorf("workflow %s runs %q, which cannot be tried locally: add a make target", name, step[1])
			}
		}
		if len(steps) == 0 {
			t.Errorf("workflow %s runs nothing", name)
		}
	}
}
