package clustercmd

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/connect"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/upgradecheck"
	"github.com/sluice-iot/sluice/internal/control/upgrade"
	"github.com/sluice-iot/sluice/internal/lib/feature"
)

var errUpgradeBlocked = errors.New("the upgrade could fail or lose readings: resolve the findings marked STOP")

type upgradeCheckCmd struct {
	connect.APIFlags
	JSON           bool `name:"json" help:"Print JSON."`
	ConfiguredOpen bool `help:"Confirm that the nodes' files permit access without credentials (http.auth.anonymous, cluster.init_closed: false)."`
}

func (c *upgradeCheckCmd) Run(ctx context.Context) error {
	return c.With(func(cl *client.Client) error {
		st, err := cl.Status(ctx)
		if err != nil {
			return err
		}
		if st.ClusterID == "" {
			return errors.New("the queried node is not part of a cluster, so there is nothing to check")
		}
		if st.FeatureLevel > feature.Latest {
			return errors.New("the cluster is newer than this command: run the check with the release that you want to install")
		}
		report := upgradecheck.Run(ctx, upgradecheck.Config{ConfiguredOpen: c.ConfiguredOpen}, cl, &st)
		if !c.JSON {
			report.Print(output.Stdout)
		} else if err := output.JSON(output.Stdout, report); err != nil {
			return err
		}
		if report.Count(upgradecheck.Stop) > 0 {
			return errUpgradeBlocked
		}
		return ctx.Err()
	})
}

// check precedes the first restart. It prints to standard error, because scripts read the list of nodes.
func (c *upgradeNodesCmd) check(ctx context.Context, roll *upgrade.Roll, st *v1.Status) error {
	target := targetLevel(roll, st)
	if c.SkipCheck || target <= st.FeatureLevel { // a rollback or a restart must never be held up
		return nil
	}
	if target != feature.Latest {
		fmt.Fprintf(output.Stderr, "sluice: warning: this command checks only for lost readings, because it is not of release %s\n", roll.Version)
	}
	return c.ask(func(cl *client.Client) error {
		report := upgradecheck.Run(ctx, upgradecheck.Config{OnlyLoss: target != feature.Latest, ConfiguredOpen: c.ConfiguredOpen}, cl, st)
		report.Print(output.Stderr)
		if report.Count(upgradecheck.Stop) > 0 {
			return fmt.Errorf("%w, or pass --skip-check; no node was restarted", errUpgradeBlocked)
		}
		return ctx.Err()
	})
}

// targetLevel returns the feature level of the release to install. A version that no node runs is assumed to be this release.
func targetLevel(roll *upgrade.Roll, st *v1.Status) uint32 {
	if roll.Level > 0 {
		return roll.Level
	}
	for _, n := range st.Nodes {
		if n.FeatureLevel > 0 && strings.TrimPrefix(n.Version, "v") == strings.TrimPrefix(roll.Version, "v") {
			return n.FeatureLevel
		}
	}
	return feature.Latest
}
