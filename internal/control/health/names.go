package health

import (
	"crypto/x509"
	"maps"
	"net"
	"slices"

	"github.com/sluice-iot/sluice/internal/control/endpoint"
	"github.com/sluice-iot/sluice/internal/lib/alarm"
)

// certificateNames finds the nodes at which the clients of a load balancer would fail to verify the certificate.
func certificateNames(c *Cluster, f *Findings) {
	hosts := []string{endpoint.Of(c.State).Host}
	origin := "the cluster's endpoint"
	if hosts[0] == "" {
		hosts = commonNames(c.Nodes)
		origin = "unlike those of most nodes"
	}
	for i := range c.Nodes {
		n := &c.Nodes[i]
		for _, host := range hosts {
			if len(n.CertificateNames) > 0 && !covers(n.CertificateNames, host) {
				f.alarm(alarm.CertificateNameMissing, alarm.Node(n.ID), "the certificate of node %s is not valid for %s, %s", n.ID, host, origin)
			}
		}
	}
}

// commonNames returns the names in the certificates of more than half of the nodes, except those of the loopback interface.
func commonNames(nodes []Node) []string {
	counts := map[string]int{}
	for i := range nodes {
		for _, name := range slices.Compact(slices.Sorted(slices.Values(nodes[i].CertificateNames))) {
			counts[name]++
		}
	}
	maps.DeleteFunc(counts, func(name string, count int) bool {
		return 2*count <= len(nodes) || name == "localhost" || net.ParseIP(name).IsLoopback()
	})
	return slices.Sorted(maps.Keys(counts))
}

func covers(names []string, host string) bool {
	if ip := net.ParseIP(host); ip != nil {
		return slices.Contains(names, ip.String())
	}
	return (&x509.Certificate{DNSNames: names}).VerifyHostname(host) == nil
}
