package view

import (
	"github.com/sluice-iot/sluice/api"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
)

// RefusalText describes a denied MQTT action and the rule responsible.
func RefusalText(r *api.Refusal) string {
	what := r.Action
	if r.Topic != "" {
		what += " " + output.Printable(r.Topic)
	}
	if r.DryRun {
		what += " (dry run)"
	}
	if r.Rule != "" {
		return what + ": denied by " + r.Rule
	}
	return what + ": no rule " + output.Printable(r.Missing)
}
