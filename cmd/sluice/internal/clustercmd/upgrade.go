package clustercmd

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/connect"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
	"github.com/sluice-iot/sluice/internal/control/upgrade"
	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/telemetry"
)

type clusterUpgradeCmd struct {
	Finish upgradeFinishCmd `cmd:"" role:"admin" default:"withargs" help:"Raise the feature level once all nodes run the new release (default). This cannot be undone."`
	Check  upgradeCheckCmd  `cmd:"" role:"admin" help:"List the settings and agents that an upgrade to this release affects, and fail if it must not begin."`
	Status upgradeStatusCmd `cmd:"" role:"viewer" help:"Show each node's release and the features that require finishing the upgrade."`
	Nodes  upgradeNodesCmd  `cmd:"" role:"admin" help:"Restart the nodes one at a time with a newer release or the previous one."`
}

type upgradeFinishCmd struct {
	connect.APIFlags
	JSON bool `name:"json" help:"Print JSON."`
}

func (c *upgradeFinishCmd) Run(ctx context.Context) error {
	return c.With(func(cl *client.Client) error {
		done, err := cl.FinishUpgrade(ctx)
		if err == nil && !done.Raised && done.FeatureLevel < feature.Latest {
			return errors.New("the queried node runs an older release than this command, so the upgrade cannot be finished yet: upgrade all nodes first (`sluice cluster upgrade nodes`)")
		}
		switch {
		case err != nil:
			return err
		case c.JSON:
			return output.JSON(output.Stdout, done)
		case !done.Raised:
			fmt.Fprintf(output.Stdout, "nothing to finish: the cluster is at feature level %d\n", done.FeatureLevel)
			return nil
		}
		fmt.Fprintf(output.Stdout, "the upgrade is finished: the cluster is at feature level %d and no longer accepts nodes running the previous release\n", done.FeatureLevel)
		if len(done.Gained) > 0 {
			fmt.Fprintln(output.Stdout, "new:", strings.Join(done.Gained, "; "))
		}
		return nil
	})
}

type upgradeStatusCmd struct {
	connect.APIFlags
	JSON bool `name:"json" help:"Print JSON."`
}

// upgradeStatus is the part of a status that is about releases.
type upgradeStatus struct {
	FeatureLevel uint32        `json:"feature_level,omitempty"`
	Upgrade      *v1.Upgrade   `json:"upgrade,omitempty"`
	Nodes        []nodeRelease `json:"nodes"`
}

type nodeRelease struct {
	ID           telemetry.NodeID `json:"id"`
	Version      string           `json:"version,omitempty"`
	FeatureLevel uint32           `json:"feature_level,omitempty"`
}

func (c *upgradeStatusCmd) Run(ctx context.Context) error {
	return c.With(func(cl *client.Client) error {
		st, err := cl.Status(ctx)
		if err != nil {
			return err
		}
		if c.JSON {
			out := upgradeStatus{FeatureLevel: st.FeatureLevel, Upgrade: upgrade.Examine(&st)}
			for _, n := range st.Nodes {
				out.Nodes = append(out.Nodes, nodeRelease{n.ID, n.Version, n.FeatureLevel})
			}
			return output.JSON(output.Stdout, out)
		}
		fmt.Fprintf(output.Stdout, "%s\n\n", upgrade.Describe(&st))
		t := output.NewTable(output.Stdout, "NODE", "ZONE", "STATE", "VERSION", ">LEVEL")
		for _, n := range st.Nodes {
			level := ""
			if n.FeatureLevel > 0 {
				level = strconv.Itoa(int(n.FeatureLevel))
			}
			t.Row(string(n.ID), string(n.Zone), n.State, n.Version, level)
		}
		return t.Flush()
	})
}

// levelText ends the first line of a status. An uninitialized cluster has no level.
func levelText(level uint32) string {
	if level == 0 {
		return ""
	}
	return fmt.Sprintf(", feature level %d", level)
}
