package view

import (
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
)

// RefusalText describes a denied MQTT action and the rule responsible.
func RefusalText(r *v1.Refusal) string {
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
