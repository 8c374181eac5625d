package plan

import (
	"fmt"
	"math"

	"github.com/sluice-iot/sluice/bench/report"
)

// A load balancer that does not preserve client addresses needs a source port for each connection to a node.
const (
	nlbPorts        = 55_000 // per address and target, by AWS's documentation of target groups
	nlbAddressesMax = 8      // per zone
	haproxyPorts    = 64_000 // per source address with a port range
	linuxPorts      = 28_000 // the default range
)

const (
	balancerNLB     = "nlb"
	balancerHAProxy = "haproxy"
)

// Balancer has the addresses that each kind of load balancer needs for the busiest node.
type Balancer struct {
	NLBAddressesPerZone    int `json:"nlb_addresses_per_zone"`
	HAProxySourceAddresses int `json:"haproxy_source_addresses"`
}

// connectionsPerAddress is what one address, of an NLB in each remaining zone, carries to a node.
func (c Config) connectionsPerAddress(balancer string) float64 {
	if balancer == balancerHAProxy {
		return haproxyPorts * connectionsUsedMax
	}
	zones := c.Zones
	if c.zoneSafe() {
		zones--
	}
	return float64(zones) * nlbPorts * connectionsUsedMax
}

func (c Config) addressesFor(n Node, balancer string) int {
	return max(1, int(math.Ceil(n.Connections/c.connectionsPerAddress(balancer))))
}

// exceededBalancer describes the connections of a node if the chosen balancer cannot carry them, and is "" otherwise.
func (c Config) exceededBalancer(n Node) string {
	addresses := c.BalancerAddresses
	if addresses == 0 && c.Balancer == balancerNLB {
		addresses = nlbAddressesMax
	}
	if addresses == 0 || c.addressesFor(n, c.Balancer) <= addresses {
		return ""
	}
	carried := Count(float64(addresses) * c.connectionsPerAddress(c.Balancer))
	return fmt.Sprintf("%v connections (the load balancer has ports for %v)", Count(n.Connections), carried)
}

func (p *Plan) addBalancer(r *report.Report) {
	if p.Node.Connections <= linuxPorts*connectionsUsedMax {
		return
	}
	t := r.Table("Load balancer", "kind", ">addresses", "")
	t.Row("AWS NLB, per zone", p.Balancer.NLBAddressesPerZone, fmt.Sprintf("%v ports per address and node; at most %d addresses", Count(nlbPorts), nlbAddressesMax))
	t.Row("HAProxy", p.Balancer.HAProxySourceAddresses, fmt.Sprintf("%v ports per source address and node, with a port range", Count(haproxyPorts)))
	t.Note = "A balancer that does not preserve client addresses refuses connections if it has fewer. --balancer and --balancer-addresses plan for a fixed number."
}
