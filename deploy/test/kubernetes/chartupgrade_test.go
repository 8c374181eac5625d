//go:build deploy

package kubernetes

import (
	"strings"
	"testing"
)

func TestChartAsksBeforeTwoServicesClaimOneAddress(t *testing.T) {
	const fixed = "annotations: {metallb.io/loadBalancerIPs: 192.0.2.7}"
	for _, c := range []struct {
		values    string
		balancers int // 0 is a refusal
	}{
		{fixed, 0},
		{"annotations: {external-dns.alpha.kubernetes.io/hostname: devices.example.net}", 0},
		{"annotations: {service.beta.kubernetes.io/aws-load-balancer-eip-allocations: a}", 0},
		{"annotations: {service.beta.kubernetes.io/azure-load-balancer-ipv4: 192.0.2.7}", 0},
		{"annotations: {lbipam.cilium.io/ips: 192.0.2.7}", 0},
		{"annotations: {service.beta.kubernetes.io/aws-load-balancer-ip-address-type: dualstack}", 2},
		{"annotations: {metallb.io/loadBalancerIPs: 192.0.2.7, metallb.io/allow-shared-ip: sluice}", 2},
		{fixed + ", coap: shared", 1},
		{fixed + ", coap: separate", 2},
		{fixed + ", coapAnnotations: {metallb.io/loadBalancerIPs: ''}", 2},
	} {
		out, err := render("config: {coap: {dtls_listen: '0.0.0.0:5684'}}\ndevicesService: {enabled: true, " + c.values + "}")
		if err != nil && !strings.Contains(err.Error(), "devicesService.coap") {
			t.Fatal(err)
		}
		var balancers, udp int
		for doc := range strings.SplitSeq(out, "\n---\n") {
			if strings.Contains(doc, "type: LoadBalancer") {
				balancers++
				udp += strings.Count(doc, "protocol: UDP")
			}
		}
		if balancers != c.balancers || udp != min(c.balancers, 1) {
			t.Errorf("%s: %d load balancers with %d UDP ports, want %d: %v", c.values, balancers, udp, c.balancers, err)
		}
	}
}

func TestChartNamesTheOwnerOfItsSettings(t *testing.T) {
	out := run(t, "settings: {files: {a: 'kind: rule'}}", "helm", "template", "sluice", chart, "--values", "-")
	if !strings.Contains(out, "--owner=helm, --take-over=none") {
		t.Errorf("the Job applies the settings without an owner:\n%s", out)
	}
}
