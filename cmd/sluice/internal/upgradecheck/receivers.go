package upgradecheck

import (
	"context"
	"slices"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/lib/feature"
)

// warningSeverity is the severity with which an anomaly opens. Higher ones are reached less often from feature.Version11 on.
const warningSeverity = 50

func (c *checker) checkReceivers(ctx context.Context) error {
	if !c.below(feature.Version11) {
		return nil
	}
	list, err := c.client.Receivers(ctx)
	for _, r := range list {
		var effect string
		switch m := r.Match; {
		case len(m.Rules) > 0, len(m.Kinds) > 0 && !slices.Contains(m.Kinds, "detector"):
			continue
		case m.SeverityMin > warningSeverity && r.BuiltIn:
			effect = "It will get fewer of them. Lower alerts.webhook.severity_min to 50"
		case m.SeverityMin > warningSeverity:
			effect = "It will get fewer of them. Save it with --severity warning"
		case r.Type == v1.ReceiverAlertmanager:
			effect = "Routes for severity=critical will get fewer of them. Route warnings too"
		default:
			continue
		}
		c.add(Review, "receiver", []string{r.Name},
			"Anomalies will be critical only if they stay far outside of their range. "+effect+", or give vital sensors a range, outside of which a value is critical at once.",
			"sluice anomalies range SENSOR --min=MIN --max=MAX")
	}
	return err
}
