//go:build deploy

package packages

import (
	"debug/buildinfo"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/deploy/test/engine"
	"github.com/sluice-iot/sluice/internal/lib/release"
)

// The advisory is made up. Module and function are real: gjson imports them.
const (
	advisory = "GO-2099-0001"
	module   = "github.com/tidwall/match"
	affected = "v1.1.1"
	fixed    = "v1.2.0"                                                            // packages-drill downloads it
	importer = "github.com/tidwall/gjson@v1.18.0 github.com/tidwall/pretty@v1.2.0" // accept both versions
)

// plant writes a database in the format of vuln.go.dev that has the advisory.
func plant(t *testing.T, updated time.Time) string {
	t.Helper()
	dir, at := t.TempDir(), updated.UTC().Format(time.RFC3339)
	for name, text := range map[string]string{
		"index/db.json":      fmt.Sprintf(`{"modified":%q}`, at),
		"index/modules.json": fmt.Sprintf(`[{"path":%q,"vulns":[{"id":%q,"modified":%q,"fixed":%q}]}]`, module, advisory, at, fixed[1:]),
		"ID/" + advisory + ".json": fmt.Sprintf(`{"id":%q,"modified":%q,"summary":"Made up for a test","details":"Made up for a test","database_specific":{},"affected":[{
			"package":{"name":%q,"ecosystem":"Go"},"ranges":[{"type":"SEMVER","events":[{"introduced":"0"},{"fixed":%q}]}],
			"ecosystem_specific":{"imports":[{"path":%[3]q,"symbols":["MatchLimit"]}]}}]}`, advisory, at, module, fixed[1:]),
	} {
		path := filepath.Join(dir, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(text), 0o644)); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

// offline makes Go take modules from this machine's cache, which has checked their sums.
func offline(t *testing.T, sh engine.Shell) engine.Shell {
	t.Helper()
	return sh.With("GOPROXY=file://"+sh.Run(t, "go", "env", "GOMODCACHE")+"/cache/download", "GOSUMDB=off")
}

func TestScanWithoutAGoodDatabaseFailsAndSaysSo(t *testing.T) {
	broken := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusServiceUnavailable) }))
	defer broken.Close()
	gone := httptest.NewServer(nil)
	gone.Close()
	torn := plant(t, time.Now())
	os.Remove(torn + "/ID/" + advisory + ".json")
	for db, why := range map[string]string{
		gone.URL: "cannot be read", broken.URL: "cannot be read", t.TempDir(): "cannot be read", t.TempDir() + "/absent": "cannot be read",
		plant(t, time.Now().AddDate(0, -2, 0)): "more than 30 days ago", torn: "govulncheck has failed",
	} {
		if out, err := engine.Top(t).Try("make", "scan", "VULNDB="+db); err == nil {
			t.Errorf("a scan with %s has succeeded: %s", db, out)
		} else {
			engine.Has(t, err.Error(), "NOT SCANNED", why)
		}
	}
}

func TestSBOMHasEveryModuleOfTheProgram(t *testing.T) {
	sh, dist := engine.Top(t), t.TempDir()
	sh.Run(t, "make", "sbom", "DIST="+dist)
	program := dist + "/sluice-" + runtime.GOARCH
	info, err := buildinfo.ReadFile(program)
	if err != nil {
		t.Fatal(err)
	}
	var sbom struct {
		Components []struct {
			Name, Version string
			Evidence      struct{ Licenses []any }
		}
	}
	b, err := os.ReadFile(program + ".cdx.json")
	if err := errors.Join(err, json.Unmarshal(b, &sbom)); err != nil {
		t.Fatal(err)
	}
	versions, licensed := map[string]string{}, 0
	for _, c := range sbom.Components {
		versions[c.Name] = c.Version
		licensed += min(len(c.Evidence.Licenses), 1)
	}
	notices := sh.Run(t, "deploy/packages/notices.sh", program)
	for _, d := range info.Deps {
		if !strings.Contains(notices, d.Path+"@"+d.Version+": ") {
			t.Errorf("the notices lack %s", d.Path)
		}
		if versions[d.Path] != d.Version {
			t.Errorf("%s %s is listed with version %q", d.Path, d.Version, versions[d.Path])
		}
	}
	if !strings.Contains(versions["std"], strings.TrimPrefix(info.GoVersion, "go")) || len(versions) != len(info.Deps)+1 || licensed < len(info.Deps)*9/10 {
		t.Errorf("%s with %d modules; listed are Go %q and %d components, %d with a licence", info.GoVersion, len(info.Deps), versions["std"], len(versions), licensed)
	}
}

// Go asks git for the project's URL, and git is told that a clone is there.
func TestGoInstallFromGitKnowsItsRevision(t *testing.T) {
	origin := engine.Top(t).Clone(t)
	origin.Run(t, "git", "tag", "--force", "v"+release.Version)
	origin.Run(t, "git", "tag", "v1.4.0")
	origin.Run(t, "git", "commit", "-q", "--allow-empty", "-m", "later")
	revision, bin := origin.Run(t, "git", "rev-parse", "--short=12", "HEAD"), t.TempDir()
	sh := offline(t, engine.Shell{Dir: t.TempDir()}).With("GOBIN="+bin, "GOMODCACHE="+t.TempDir(), "GOPRIVATE=github.com/sluice-iot",
		"GOFLAGS=-trimpath -gcflags=all=-dwarf=false -modcacherw", "CGO_ENABLED=0", // for the build cache
		"GIT_CONFIG_COUNT=1", "GIT_CONFIG_KEY_0=url.file://"+origin.Dir+".insteadOf", "GIT_CONFIG_VALUE_0=https://github.com/sluice-iot/sluice")

	sh.Run(t, "sh", "-ec", commands(t, "getting-started/install.md", "go install"))
	engine.Has(t, sh.Run(t, bin+"/sluice", "version"), "sluice "+release.Version)
	sh.Run(t, "go", "install", "github.com/sluice-iot/sluice/cmd/sluice@main")
	engine.Has(t, sh.Run(t, bin+"/sluice", "version"), "sluice 1.4.1-0.", revision)
	engine.Has(t, sh.Run(t, bin+"/sluice", "version", "--json"), `"revision": "`+revision)
	sh.Run(t, "go", "install", "github.com/sluice-iot/sluice/cmd/sluice@latest")
	engine.Has(t, sh.Run(t, bin+"/sluice", "version", "--json"), `"version": "1.4.0"`, `"module_sum": "h1:`)
}
