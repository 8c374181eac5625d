package stock

import (
	"context"
	_ "embed" // for pause.py
	"strconv"

	"github.com/sluice-iot/sluice/internal/dev/devcluster"
)

//go:embed pause.py
var pauseScript string

// Pause stops a node for ten seconds under Paho clients, some of which move to another node. It returns an error if a
// publish or shadow update of a replaced connection takes effect late, or if a device stays offline.
// It needs an open cluster, and uses only Dir of the configuration.
func Pause(ctx context.Context, cfg Config, paused, other *devcluster.Node) error {
	c := newClients(cfg)
	if err := c.start(ctx, c.install, c.createDir); err != nil {
		return err
	}
	defer c.Close()
	if err := c.write("pause.py", pauseScript); err != nil {
		return err
	}
	script, err := c.spawn("pause", python, "pause.py", strconv.Itoa(paused.PID), paused.MQTT, other.MQTT)
	if err != nil {
		return err
	}
	return c.wait(ctx, script)
}
