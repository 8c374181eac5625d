package connectorcmd

import (
	"context"
	"fmt"
	"slices"

	"github.com/alecthomas/kong"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/output"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/settingscmd"
)

// sourceDeleteCmd does not end the session of an MQTT source, because another cluster may be using it.
type sourceDeleteCmd struct{ settingscmd.Delete }

// Run implements kong.
func (c *sourceDeleteCmd) Run(ctx context.Context, k *kong.Context) error {
	var sources []v1.Connector
	err := c.With(func(cl *client.Client) (err error) {
		sources, err = cl.Connectors(ctx, v1.ConnectorSource)
		return err
	})
	if err != nil {
		return err
	}
	if err := c.Delete.Run(ctx, k); err != nil {
		return err
	}
	for i := range sources {
		if s := &sources[i]; s.ClientID != "" && slices.Contains(c.Name, s.Name) {
			fmt.Fprintf(output.Stderr, "%s keeps the session, and queues its messages for a week. To end it, add the address and login to:\n"+
				"  mosquitto_sub -i %s -t none -E\n", s.Config.Servers[0], s.ClientID)
		}
	}
	return nil
}
