package clustercmd

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/connect"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
)

type clusterConfigCmd struct {
	connect.APIFlags
	Differing bool `help:"Show only the keys in which a node differs."`
	JSON      bool `name:"json" help:"Print JSON."`
}

// Run implements kong.
func (c *clusterConfigCmd) Run(ctx context.Context) error {
	return c.With(func(cl *client.Client) error {
		config, err := cl.Configuration(ctx)
		if err != nil {
			return err
		}
		config.Keys = slices.DeleteFunc(config.Keys, func(k v1.ConfigurationKey) bool { return c.Differing && len(k.Differs) == 0 })
		if c.JSON {
			return output.JSON(output.Stdout, config)
		}
		t := output.NewTable(output.Stdout, "KEY", "FOLLOWS", "VALUE", "DIFFERS")
		for _, k := range config.Keys {
			follows := "own file"
			if k.Replicated {
				follows = "cluster"
			}
			var others []string
			for _, node := range slices.Sorted(maps.Keys(k.Differs)) {
				others = append(others, node+": "+configValue(k.Key, k.Differs[node]))
			}
			t.Row(k.Key, follows, configValue(k.Key, k.Value), cmp.Or(strings.Join(others, "; "), "-"))
		}
		return t.Flush()
	})
}

// configValue shows a retention in days, as files have it.
func configValue(key, value string) string {
	const day = 24 * time.Hour
	if d, err := time.ParseDuration(value); err == nil && strings.HasPrefix(key, "store.") && d > 0 && d%day == 0 {
		return fmt.Sprintf("%dd", d/day)
	}
	return output.Printable(cmp.Or(value, `""`))
}
