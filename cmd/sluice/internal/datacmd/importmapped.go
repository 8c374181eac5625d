package datacmd

import (
	"context"
	"errors"
	"fmt"

	"github.com/sluice-iot/sluice/api/client"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/connect"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/importreport"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
	"github.com/sluice-iot/sluice/internal/features/importer"
	"github.com/sluice-iot/sluice/telemetry/mapping"
)

// useMappings gives an import the mappings and series of the cluster, also for a dry run.
func (c *ImportCmd) useMappings(ctx context.Context, cfg *importer.Config) error {
	texts := map[string]string{}
	var target connect.PublishTarget
	err := c.With(func(cl *client.Client) error {
		status, err := cl.Status(ctx)
		if err != nil {
			return err
		}
		target.Cluster = status.ClusterID
		list, err := cl.Mappings(ctx)
		if err != nil {
			return err
		}
		for _, m := range list {
			text, err := cl.Mapping(ctx, m.Name)
			if err != nil {
				return err
			}
			texts[m.Name] = string(text)
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("read the mappings: %w", err)
	}
	cfg.Mappings = mapping.New(nil)
	var lookupErr error
	cfg.Series, lookupErr = importreport.OpenSeries(c.APIFlags, target, output.Stderr)
	return errors.Join(cfg.Mappings.Set(texts), lookupErr)
}
