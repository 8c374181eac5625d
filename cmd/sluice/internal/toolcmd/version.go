package toolcmd

import (
	"fmt"
	"runtime"
	"runtime/debug"

	"github.com/sluice-iot/sluice/cmd/sluice/internal/buildinfo"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
	"github.com/sluice-iot/sluice/internal/lib/feature"
)

// VersionCmd is the command "sluice version".
type VersionCmd struct {
	JSON bool `name:"json" help:"Print JSON: version, revision, module checksum, Go version, platform and feature level."`
}

// Run executes the command.
func (c *VersionCmd) Run() error {
	if !c.JSON {
		fmt.Fprintln(output.Stdout, buildinfo.Line(buildinfo.Version, buildinfo.Revision))
		return nil
	}
	about := struct {
		Version  string `json:"version"`
		Revision string `json:"revision,omitempty"`
		Sum      string `json:"module_sum,omitempty"` // as in go.sum; of go install alone
		Go       string `json:"go"`
		Platform string `json:"platform"`
		Level    uint32 `json:"feature_level"` // the highest that it understands
	}{Level: feature.Latest, Version: buildinfo.Version, Revision: buildinfo.Revision, Go: runtime.Version(), Platform: runtime.GOOS + "/" + runtime.GOARCH}
	if info, ok := debug.ReadBuildInfo(); ok {
		about.Sum = info.Main.Sum
	}
	return output.JSON(output.Stdout, about)
}
