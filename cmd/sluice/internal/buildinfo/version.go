package buildinfo

import (
	"cmp"
	"fmt"
	"regexp"
	"runtime/debug"
	"strings"

	"github.com/sluice-iot/sluice/internal/lib/release"
)

// unversioned is what the linker leaves when it is told nothing.
const unversioned = release.Version + "-dev"

// Version and Revision identify the binary. They do not change after Init.
var (
	Version  = unversioned
	Revision string
)

// Init records the values set by the linker. Empty ones are taken from the Go build information.
func Init(version, revision string) {
	Version, Revision = cmp.Or(version, unversioned), revision
	if info, ok := debug.ReadBuildInfo(); ok {
		Version, Revision = versionOf(Version, info), cmp.Or(Revision, revisionOf(info))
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

// Line names the revision unless the version does, as that of a commit without a tag.
func Line(version, revision string) string {
	if strings.Contains(version, revision[:min(len(revision), 7)]) {
		return "sluice " + version
	}
	return fmt.Sprintf("sluice %s (revision %.12s)", version, revision)
}
