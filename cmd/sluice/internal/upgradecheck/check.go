package upgradecheck

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/lib/feature"
)

// checkTimeout keeps an unavailable shard from holding up an upgrade that would bring its node back.
const checkTimeout = 30 * time.Second

// Config selects the checks.
type Config struct {
	OnlyLoss bool // omit the checks that cannot stop an upgrade
	// ConfiguredOpen says that the configuration files permit the access that needs no credentials.
	ConfiguredOpen bool
}

type checker struct {
	Config
	client   *client.Client
	status   *v1.Status
	findings []Finding
}

// Run checks the cluster that reported the status.
func Run(ctx context.Context, cfg Config, cl *client.Client, status *v1.Status) Report {
	c := &checker{Config: cfg, client: cl, status: status, findings: []Finding{}}
	if status.FeatureLevel < feature.Minimum {
		c.addLevelTooLow()
		return Report{FeatureLevel: status.FeatureLevel, Findings: c.findings}
	}
	c.run(ctx, "policy", Stop, c.checkPolicies)
	c.run(ctx, "mapping", Stop, c.checkMappings)
	if !cfg.OnlyLoss {
		c.run(ctx, "access", Stop, c.checkAccess)
		c.run(ctx, "rule", Unchecked, c.checkRules)
		c.run(ctx, "agent", Unchecked, c.checkAgents)
		c.run(ctx, compatibilityKind, Unchecked, c.checkMeanings)
		c.add(Unchecked, "backup", nil, "The cluster does not record its backups. Verify that there is a recent one.",
			"sluice backup list REPOSITORY --max-age 1h")
	}
	slices.SortStableFunc(c.findings, func(a, b Finding) int { return slices.Index(results, a.Result) - slices.Index(results, b.Result) })
	return Report{FeatureLevel: status.FeatureLevel, Findings: c.findings}
}

// addLevelTooLow is the only finding for such a cluster, because the other checks need the routes of the previous release.
func (c *checker) addLevelTooLow() {
	c.add(Stop, "cluster", nil, fmt.Sprintf("Nodes of this release cannot join a cluster below feature level %d. "+
		"Upgrade all nodes to version 1.3, and finish that upgrade with its command line first. "+
		"Alternatively, stop all nodes and start them with this release, which cannot be rolled back.", feature.Minimum),
		"SLUICE_1_3 cluster upgrade")
}

// run reports the failure of a check with the result onError.
func (c *checker) run(ctx context.Context, kind string, onError Result, check func(context.Context) error) {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	err := check(ctx)
	if err == nil {
		return
	}
	c.add(onError, kind, nil, fmt.Sprintf("The check failed: %s.", strings.ReplaceAll(err.Error(), "\n", "; ")), "")
}

func (c *checker) add(result Result, kind string, names []string, message, fix string) {
	c.findings = append(c.findings, Finding{Result: result, Kind: kind, Names: names, Message: message, Fix: fix})
}
