package buildinfo

import (
	"runtime/debug"
	"testing"
)

func TestVersionIsTheLinkersOrTheModules(t *testing.T) {
	for _, c := range []struct{ linked, module, want string }{
		{"1.2.3", "v9.9.9", "1.2.3"},          // make build
		{unversioned, "v1.2.3", "1.2.3"},      // go install ...@v1.2.3
		{unversioned, "(devel)", unversioned}, // go build -buildvcs=false
		{unversioned, "", unversioned},        // a test
		{unversioned, "v0.0.0-20261224081213-4e0a2cd0a1b2+dirty", "0.0.0-20261224081213-4e0a2cd0a1b2+dirty"}, // go build in a checkout
	} {
		if got := versionOf(c.linked, &debug.BuildInfo{Main: debug.Module{Version: c.module}}); got != c.want {
			t.Errorf("linked %s, module %s: %s, want %s", c.linked, c.module, got, c.want)
		}
	}
}

func TestVersionNamesTheRevisionOnce(t *testing.T) {
	const commit = "4e0a2cd0a1b2c3d4e5f60718293a4b5c6d7e8f90"
	checkout := []debug.BuildSetting{{Key: "vcs", Value: "git"}, {Key: "vcs.revision", Value: commit}}
	for _, c := range []struct {
		module   string
		settings []debug.BuildSetting
		revision string
		line     string
	}{
		{"v1.2.3", checkout, commit, "sluice 1.2.3 (revision 4e0a2cd0a1b2)"},
		{"v1.2.3", nil, "", "sluice 1.2.3"},
		{"v0.0.0-20261224081213-4e0a2cd0a1b2", nil, commit[:12], "sluice 0.0.0-20261224081213-4e0a2cd0a1b2"},
		{"v1.2.4-0.20261224081213-4e0a2cd0a1b2", nil, commit[:12], "sluice 1.2.4-0.20261224081213-4e0a2cd0a1b2"},
		{"(devel)", nil, "", "sluice " + unversioned},
	} {
		info := &debug.BuildInfo{Main: debug.Module{Version: c.module}, Settings: c.settings}
		revision := revisionOf(info)
		if line := Line(versionOf(unversioned, info), revision); revision != c.revision || line != c.line {
			t.Errorf("module %s: revision %q and %q, want %q and %q", c.module, revision, line, c.revision, c.line)
		}
	}
}
