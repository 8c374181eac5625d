package main

import (
	"cmp"
	"fmt"
	"regexp"
	"runtime"
	"runtime/debug"
	"strings"

	"github.com/sluice-iot/sluice/internal/feature"
)

// unversioned is what the linker leaves when it is told nothing.
const unversioned = "0.0.0-dev"

// version and revision are set by the linker, or else taken from what go install and go build know.
var version, revision = unversioned, ""

func init() {
	if info, ok := debug.ReadBuildInfo(); ok {
		version, revision = versionOf(version, info), cmp.Or(revision, revisionOf(info))
	}
}

// versionOf prefers the linker's word. A module has a version when it was fetched as one, or
// built in a checkout of its repository.
func versionOf(linked string, info *debug.BuildInfo) string {
	if linked != unversioned || info.Main.Version == "" || info.Main.Version == "(devel)" {
		return linked
	}
	return strings.TrimPrefix(info.Main.Version, "v")
}

// revisionOf is the commit that was built: all of its name in a checkout, the beginning in a
// module that was fetched by commit or branch. A module fetched by its tag does not know it.
func revisionOf(info *debug.BuildInfo) string {
	for _, s := range info.Settings {
		if s.Key == "vcs.revision" {
			return s.Value
		}
	}
	if m := regexp.MustCompile(`[-.]\d{14}-([0-9a-f]{12})$`).FindStringSubmatch(info.Main.Version); m != nil {
		return m[1]
	}
	return ""
}

// versionLine names the revision unless the version does, as that of a commit without a tag.
func versionLine(version, revision string) string {
	if strings.Contains(version, revision[:min(len(revision), 7)]) {
		return "sluice " + version
	}
	return fmt.Sprintf("sluice %s (revision %.12s)", version, revision)
}

type versionCmd struct {
	JSON bool `name:"json" help:"Print JSON: version, revision, checksum of the module, version of Go, platform, feature level."`
}

func (c *versionCmd) Run() error {
	if !c.JSON {
		fmt.Fprintln(stdout, versionLine(version, revision))
		return nil
	}
	about := struct {
		Version  string `json:"version"`
		Revision string `json:"revision,omitempty"`
		Sum      string `json:"module_sum,omitempty"` // as in go.sum; of go install alone
		Go       string `json:"go"`
		Platform string `json:"platform"`
		Level    uint32 `json:"feature_level"` // the highest that it understands
	}{Level: feature.Latest, Version: version, Revision: revision, Go: runtime.Version(), Platform: runtime.GOOS + "/" + runtime.GOARCH}
	if info, ok := debug.ReadBuildInfo(); ok {
		about.Sum = info.Main.Sum
	}
	return printJSON(stdout, about)
}
