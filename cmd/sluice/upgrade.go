package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"

	"github.com/sluice-iot/sluice/api"
	"github.com/sluice-iot/sluice/api/client"
	"github.com/sluice-iot/sluice/bench/devcluster"
	"github.com/sluice-iot/sluice/cluster/upgrade"
	"github.com/sluice-iot/sluice/internal/feature"
	"github.com/sluice-iot/sluice/telemetry"
)

type clusterUpgradeCmd struct {
	Finish upgradeFinishCmd `cmd:"" role:"admin" default:"withargs" help:"Raise the feature level once all nodes run the new release; no way back. The default."`
	Status upgradeStatusCmd `cmd:"" role:"viewer" help:"Show which release each node runs, and what waits for the upgrade to be finished."`
	Nodes  upgradeNodesCmd  `cmd:"" role:"admin" help:"Restart the nodes one by one with another release, a later or the earlier one."`
}

type upgradeFinishCmd struct {
	apiFlag
	JSON bool `name:"json" help:"Print JSON."`
}

func (c *upgradeFinishCmd) Run(ctx context.Context) error {
	return c.with(func(cl *client.Client) error {
		done, err := cl.FinishUpgrade(ctx)
		var e *client.Error
		noRoute := errors.As(err, &e) && (e.Status == http.StatusNotFound || e.Status == http.StatusMethodNotAllowed)
		if noRoute || err == nil && !done.Raised && done.FeatureLevel < feature.Latest {
			return errors.New("the node that was asked runs an older release than this command, so the upgrade cannot be finished yet: upgrade all nodes first (`sluice cluster upgrade nodes`)")
		}
		switch {
		case err != nil:
			return err
		case c.JSON:
			return printJSON(stdout, done)
		case !done.Raised:
			fmt.Fprintf(stdout, "nothing to finish: the cluster is at feature level %d\n", done.FeatureLevel)
			return nil
		}
		fmt.Fprintf(stdout, "the upgrade is finished: the cluster is at feature level %d, and no longer lets nodes of the release before in\n", done.FeatureLevel)
		if len(done.Gained) > 0 {
			fmt.Fprintln(stdout, "new:", strings.Join(done.Gained, "; "))
		}
		return nil
	})
}

type upgradeStatusCmd struct {
	apiFlag
	JSON bool `name:"json" help:"Print JSON."`
}

// upgradeStatus is the part of a status that is about releases.
type upgradeStatus struct {
	FeatureLevel uint32        `json:"feature_level,omitempty"`
	Upgrade      *api.Upgrade  `json:"upgrade,omitempty"`
	Nodes        []nodeRelease `json:"nodes"`
}

type nodeRelease struct {
	ID           telemetry.NodeID `json:"id"`
	Version      string           `json:"version,omitempty"`
	FeatureLevel uint32           `json:"feature_level,omitempty"`
}

func (c *upgradeStatusCmd) Run(ctx context.Context) error {
	return c.with(func(cl *client.Client) error {
		st, err := cl.Status(ctx)
		if err != nil {
			return err
		}
		if c.JSON {
			out := upgradeStatus{FeatureLevel: st.FeatureLevel, Upgrade: upgrade.Examine(&st)}
			for _, n := range st.Nodes {
				out.Nodes = append(out.Nodes, nodeRelease{n.ID, n.Version, n.FeatureLevel})
			}
			return printJSON(stdout, out)
		}
		fmt.Fprintf(stdout, "%s\n\n", upgrade.Describe(&st))
		t := newTable(stdout, "NODE", "ZONE", "STATE", "VERSION", ">LEVEL")
		for _, n := range st.Nodes {
			level := ""
			if n.FeatureLevel > 0 {
				level = strconv.Itoa(int(n.FeatureLevel))
			}
			t.row(string(n.ID), string(n.Zone), n.State, n.Version, level)
		}
		return t.flush()
	})
}

// levelText ends the first line of a status; nodes up to level 7 do not tell it.
func levelText(level uint32) string {
	if level == 0 {
		return ""
	}
	return fmt.Sprintf(", feature level %d", level)
}

// tellUpgrade says what waits in a local cluster that an earlier release has made.
func tellUpgrade(ctx context.Context, w io.Writer, n *devcluster.NodeInfo) {
	cl, err := n.Client()
	if err != nil {
		return // status says the same
	}
	defer cl.Close()
	if st, err := cl.Status(ctx); err == nil && st.Upgrade != nil {
		fmt.Fprintf(w, "note: %s\n\n", upgrade.Describe(&st))
	}
}
