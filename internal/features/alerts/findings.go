package alerts

import (
	"context"
	"fmt"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/apitype"
	"github.com/sluice-iot/sluice/shard/device/anomalies"
	"github.com/sluice-iot/sluice/telemetry"
)

var findingResults = map[anomalies.Outcome]v1.FindingResult{
	anomalies.FindingOpened:     {Outcome: v1.FindingOpened},
	anomalies.FindingChanged:    {Outcome: v1.FindingChanged},
	anomalies.FindingClosed:     {Outcome: v1.FindingClosed},
	anomalies.FindingRepeated:   {Outcome: v1.FindingRepeated},
	anomalies.FindingNormal:     {Outcome: v1.FindingNormal},
	anomalies.FindingSuppressed: {Outcome: v1.FindingSuppressed, Reason: "the device is under maintenance or out of service"},
	anomalies.FindingUnknown:    {Outcome: v1.FindingRefused, Reason: "the device has never sent telemetry or was deleted: see sluice device list"},
	anomalies.FindingTooOld: {
		Outcome: v1.FindingRefused,
		Reason:  "finding is older than the findings that its shard remembers and cannot be deduplicated: post history oldest first",
	},
	anomalies.FindingTooMany: {
		Outcome: v1.FindingRefused,
		Reason:  "too many findings are open for this device or its shard: close some by posting them again with closed set",
	},
}

// PostFindings returns what became of each, in their order, when that is on disk in a quorum. After an error some may
// have been taken. Repeating it is harmless.
func (b *Service) PostFindings(ctx context.Context, list []telemetry.Anomaly) ([]v1.FindingResult, error) {
	outcomes, err := b.Shards.PostFindings(ctx, list)
	if err != nil {
		return nil, err
	}
	out := make([]v1.FindingResult, len(list))
	for i, o := range outcomes {
		if o == anomalies.FindingUnstored {
			return nil, &apitype.UnavailableError{RetryAfter: 10 * time.Second, Reason: fmt.Sprintf(
				"too many findings of %s or its shard are open or waiting to be stored; it is safe to retry after the next flush", list[i].Device)}
		}
		out[i] = findingResults[o]
		out[i].ID = list[i].ID
	}
	return out, nil
}
