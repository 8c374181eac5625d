package upgradecheck

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	v1 "github.com/sluice-iot/sluice/api/v1"
)

const upgradeAgent = "ssh GATEWAY sudo apt-get install ./sluice-edge-ARCH.deb"

// checkAgents names the edge agents from before version 1.1.
func (c *checker) checkAgents(ctx context.Context) error {
	sites, err := c.client.Sites(ctx)
	byVersion := map[string][]string{}
	for _, s := range sites {
		if s.State != v1.SiteNew {
			byVersion[s.Version] = append(byVersion[s.Version], s.ID)
		}
	}
	for _, version := range slices.Sorted(maps.Keys(byVersion)) {
		var major, minor int
		_, unknown := fmt.Sscanf(strings.TrimPrefix(version, "v"), "%d.%d", &major, &minor)
		switch {
		case unknown != nil:
			c.add(Unchecked, "agent", byVersion[version],
				fmt.Sprintf("The reported version %.40q is no release number. Upgrade the agent after the cluster if it is older than 1.1.", version), upgradeAgent)
		case major == 0 || major == 1 && minor == 0:
			c.add(Review, "agent", byVersion[version],
				fmt.Sprintf("Version %.40q can write to a machine late or out of order. Upgrade it after the cluster; it then rejects writes that were issued earlier.", version),
				upgradeAgent)
		}
	}
	return err
}
