package edgecmd

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/sluice-iot/sluice/api/client"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
	"github.com/sluice-iot/sluice/internal/protocol/edgeproto/manifest"
)

type configGetCmd struct {
	SiteArg
	JSON bool `name:"json" help:"Print JSON."`
}

// Run implements kong. The states go to stderr, so that the output can be edited and set again.
func (c *configGetCmd) Run(ctx context.Context) error {
	return c.withShadow(ctx, func(_ *client.Client, s *manifest.Shadow) error {
		status := statusOf(s, manifest.Parts)
		if c.JSON {
			return output.JSON(output.Stdout, status)
		}
		status.print(output.Stderr, manifest.ConfigName)
		if status.Config == "" {
			fmt.Fprintf(output.Stderr, "gateway %s has no remote configuration\n", c.Site)
			return nil
		}
		fmt.Fprintln(output.Stderr)
		fmt.Fprintln(output.Stdout, strings.TrimSuffix(status.Config, "\n"))
		return nil
	})
}

type configStatus struct {
	Config string                       `json:"config"`
	Parts  map[manifest.Part]partStatus `json:"parts"`
	Error  string                       `json:"error,omitempty"`
}

type partStatus struct {
	State string `json:"state"`
	Cause string `json:"cause,omitempty"`
}

func statusOf(s *manifest.Shadow, parts []manifest.Part) *configStatus {
	status := &configStatus{Config: s.ConfigText(), Parts: map[manifest.Part]partStatus{}, Error: s.Desired.Error}
	for _, part := range parts {
		state, cause := s.Reported.Outcome(s.Target(), part)
		status.Parts[part] = partStatus{state, cause}
	}
	return status
}

func (s *configStatus) has(state string) bool {
	for _, p := range s.Parts {
		if p.State == state {
			return true
		}
	}
	return false
}

// print attributes the lines of the remote configuration to file.
func (s *configStatus) print(w io.Writer, file string) {
	for _, part := range manifest.Parts {
		p, ok := s.Parts[part]
		if !ok {
			continue
		}
		fmt.Fprintf(w, "%s: %s\n", part, output.Printable(p.State))
		for line := range strings.Lines(p.Cause) {
			if rest, ok := strings.CutPrefix(line, manifest.ConfigName+":"); ok {
				line = file + ":" + rest
			}
			fmt.Fprintf(w, "  %s\n", output.Printable(strings.TrimSuffix(line, "\n")))
		}
	}
	if s.Error != "" {
		fmt.Fprintf(w, "the cluster cannot provide all settings: %s\n", output.Printable(s.Error))
	}
}
