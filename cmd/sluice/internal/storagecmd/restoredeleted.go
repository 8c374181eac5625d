package storagecmd

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/sluice-iot/sluice/api/client"
	"github.com/sluice-iot/sluice/api/v1/auditlog"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
	"github.com/sluice-iot/sluice/internal/features/audit"
)

// deletionsShown bounds the warnings of a restore.
const deletionsShown = 50

// warnOfDeletions names the deletions in the cluster's audit log, whose readings an archive may still have.
func (c *archiveRestoreCmd) warnOfDeletions(ctx context.Context) {
	var acts []audit.Record
	err := c.With(func(cl *client.Client) error {
		for _, action := range []string{"delete-device", "delete-readings"} {
			for line, err := range cl.Audit(ctx, auditlog.Selection{Action: action}) {
				if err != nil {
					return err
				}
				var act audit.Record
				if json.Unmarshal(line, &act) == nil && act.Outcome != audit.Refused && (action == "delete-readings" || act.Details["data"] == "true") {
					acts = append(acts, act)
				}
			}
		}
		return nil
	})
	if err != nil {
		fmt.Fprintln(output.Stderr, "sluice: warning: readings that were deleted after archiving may be back, and the audit log cannot be read:", err)
	}
	for _, act := range acts[max(0, len(acts)-deletionsShown):] {
		what := act.Target
		if act.Action == "delete-readings" {
			what = fmt.Sprintf("%s, sensor %s from %s to %s", act.Target, act.Details["sensor"], act.Details["from"], act.Details["to"])
		}
		fmt.Fprintf(output.Stderr, "sluice: warning: the deletion of %s at %s may be undone: repeat it\n", output.Printable(what), act.Time)
	}
	if len(acts) > deletionsShown {
		fmt.Fprintf(output.Stderr, "sluice: warning: %d earlier deletions are omitted: see sluice audit list\n", len(acts)-deletionsShown)
	}
}
