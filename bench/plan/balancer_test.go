package plan

import (
	"strings"
	"testing"
)

func TestThePlanCountsThePortsOfTheBalancer(t *testing.T) {
	const fleet = "--devices 1M --direct 100% "
	if p := mustPlan(t, fleet); p.Nodes != 3 || p.Balancer != (Balancer{NLBAddressesPerZone: 6, HAProxySourceAddresses: 9}) {
		t.Errorf("got %d nodes and %+v, want 3 nodes, 6 addresses per zone and 9 source addresses", p.Nodes, p.Balancer)
	}
	// Without one zone, 12 nodes get 83,334 connections each. Ten would need over 90% of the ports of two addresses.
	p := mustPlan(t, fleet+"--balancer nlb --balancer-addresses 1")
	if p.Nodes != 18 || p.Balancer.NLBAddressesPerZone != 1 || !strings.Contains(strings.Join(p.DecidedBy, " "), "load balancer") {
		t.Errorf("with one address per zone: got %d nodes and %+v because of %q, want 18", p.Nodes, p.Balancer, p.DecidedBy)
	}
	for _, flags := range []string{"--balancer-addresses 2", "--balancer nlb --balancer-addresses 9"} {
		if _, err := planOf(t.Context(), fleet+flags); err == nil || !strings.Contains(err.Error(), "--balancer") {
			t.Errorf("%s: got %v, want an error", flags, err)
		}
	}
}
