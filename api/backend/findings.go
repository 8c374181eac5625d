package backend

import (
	"context"
	"fmt"
	"time"

	"github.com/sluice-iot/sluice/api"
	"github.com/sluice-iot/sluice/device/anomalies"
	"github.com/sluice-iot/sluice/telemetry"
)

var findingResults = map[anomalies.Outcome]api.FindingResult{
	anomalies.FindingOpened:     {Outcome: api.FindingOpened},
	anomalies.FindingChanged:    {Outcome: api.FindingChanged},
	anomalies.FindingClosed:     {Outcome: api.FindingClosed},
	anomalies.FindingRepeated:   {Outcome: api.FindingRepeated},
	anomalies.FindingNormal:     {Outcome: api.FindingNormal},
	anomalies.FindingSuppressed: {Outcome: api.FindingSuppressed, Reason: "the device is under maintenance or out of service"},
	anomalies.FindingUnknown:    {Outcome: api.FindingRefused, Reason: "the device has never sent telemetry or was deleted: see sluice device list"},
	anomalies.FindingTooOld: {
		Outcome: api.FindingRefused,
		Reason:  "finding is older than the findings that its shard remembers and cannot be deduplicated: post history oldest first",
	},
	anomalies.FindingTooMany: {
		Outcome: api.FindingRefused,
		Reason:  "too many findings are open for this device or its shard: close some by posting them again with closed set",
	},
}

// PostFindings implements api.Findings.
func (b *Backend) PostFindings(ctx context.Context, list []telemetry.Anomaly) ([]api.FindingResult, error) {
	outcomes, err := b.Shards.PostFindings(ctx, list)
	if err != nil {
		return nil, err
	}
	out := make([]api.FindingResult, len(list))
	for i, o := range outcomes {
		if o == anomalies.FindingUnstored {
			return nil, &api.UnavailableError{RetryAfter: 10 * time.Second, Reason: fmt.Sprintf(
				"too many findings of %s or its shard are open or waiting to be stored; it is safe to retry after the next flush", list[i].Device)}
		}
		out[i] = findingResults[o]
		out[i].ID = list[i].ID
	}
	return out, nil
}
