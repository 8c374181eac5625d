package stock

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"strings"
)

const mappingSetting = `
kind: mapping
name: stock
spec:
  rules:
    - {topic: "stock/{device}/{sensor}", payload: number}
`

// By default, a bridge reports its state in a retained message and a will.
const policySetting = `---
kind: policy
name: stock
spec:
  rules:
    - {allow: publish, topics: "stock/${device}/+"}
    - {for: {identity: stock-bridge}, allow: publish, topics: ["stock/stock-bridged-*", "devices/stock-bridged-*/telemetry"]}
    - {for: {identity: stock-bridge}, allow: [publish, retain], topics: "$SYS/broker/connection/stock-bridge/state"}
    - {for: {identity: stock-subscriber}, allow: subscribe, topics: "stock/#"}
`

// sluice runs a command, and returns its standard output.
func (c *Config) sluice(ctx context.Context, args ...string) (string, error) {
	var urls []string
	for _, n := range c.Nodes {
		urls = append(urls, n.URL())
	}
	var stderr strings.Builder
	cmd := exec.CommandContext(ctx, c.Binary, args...)
	cmd.Env = append(os.Environ(), "SLUICE_API="+strings.Join(urls, ","), "SLUICE_API_CA="+c.CA, "SLUICE_TOKEN="+c.Token)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("sluice %s: %w: %s", strings.Join(args, " "), err, &stderr)
	}
	return strings.TrimSpace(string(out)), nil
}

// configureCluster gives an open cluster no policy, which would confine its other clients.
func (c *Clients) configureCluster(ctx context.Context) error {
	settings := mappingSetting
	if c.cfg.CA != "" {
		settings += policySetting
		for _, id := range append([]string{bridgeID, subscriberID}, c.sleepers...) {
			password, err := c.cfg.sluice(ctx, "device", "register", id, "--token")
			if err != nil {
				return err
			}
			c.passwords[id] = password
		}
	}
	if err := c.write("stock.yaml", settings); err != nil {
		return err
	}
	_, err := c.cfg.sluice(ctx, "apply", "-f", c.path("stock.yaml"), "--confirm")
	return err
}
