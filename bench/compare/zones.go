package compare

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/sluice-iot/sluice/internal/dev/relay"
)

// zoneRTTMax stays well below the timeouts of both systems.
const zoneRTTMax = 100 * time.Millisecond

func (c *Config) checkZoneRTT() error {
	switch {
	case c.ZoneRTT < 0 || c.ZoneRTT > zoneRTTMax:
		return fmt.Errorf("--zone-rtt is %v: use 0s to %v", c.ZoneRTT, zoneRTTMax)
	case c.ZoneRTT > 0 && (len(c.Targets) > 0 || slices.Contains(c.Systems, "floor")):
		return errors.New("--zone-rtt cannot delay the nodes of floor or of a --target: omit them")
	}
	return nil
}

// zones delays the traffic between the nodes of one system. Clients connect directly.
type zones struct {
	rtt    time.Duration
	relays []*relay.Relay
}

// advertise returns the address at which other nodes must reach a node.
func (z *zones) advertise(listen string) (string, error) {
	if z.rtt == 0 {
		return listen, nil
	}
	r := &relay.Relay{Target: listen, Delay: z.rtt / 2}
	if err := r.Listen(); err != nil {
		return "", err
	}
	z.relays = append(z.relays, r)
	return r.Addr(), nil
}

func (z *zones) close() {
	for _, r := range z.relays {
		r.Close()
	}
}

// acrossZones returns a start function whose relays last as long as the server.
func acrossZones(rtt time.Duration, start func(context.Context, string, *zones) (*server, error)) startFunc {
	return func(ctx context.Context, dir string) (*server, error) {
		z := &zones{rtt: rtt}
		s, err := start(ctx, dir, z)
		if err != nil {
			z.close()
			return nil, err
		}
		stop := s.stop
		s.stop = func() error {
			defer z.close()
			return stop()
		}
		return s, nil
	}
}
