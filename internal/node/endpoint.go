package node

import (
	"cmp"
	"context"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"os"

	"github.com/sluice-iot/sluice/internal/auth/nodecert"
	"github.com/sluice-iot/sluice/internal/control/endpoint"
	"github.com/sluice-iot/sluice/internal/lib/retry"
)

// publicHost returns the host of the cluster's endpoint, or "" if none is known.
func (n *node) publicHost() string {
	if n.joined.Load() == nil { // the meta group may be replaying earlier settings
		return ""
	}
	return endpoint.Of(n.meta.State()).Host
}

// offerEndpoint stores the endpoint of sluice cert init in a cluster that has never had one.
func (n *node) offerEndpoint(ctx context.Context) {
	if n.cfg.Cluster.Credentials == "" {
		return
	}
	known, _ := nodecert.Dir(n.cfg.Cluster.Credentials).Cluster() // validated at startup
	if known == nil || known.Endpoint == "" {
		return
	}
	text, _ := json.Marshal(endpoint.Endpoint{Host: known.Endpoint}) // cannot fail
	for n.meta.State().Settings[endpoint.Kind].Version == 0 {
		err := n.settings.Change(ctx, endpoint.Kind, endpoint.Kind, func(old string) (string, error) { return cmp.Or(old, string(text)), nil })
		if err == nil || !retry.Wait(ctx, offerEvery) {
			return
		}
		n.logger.Warn("cannot store the endpoint, retrying", "err", err)
	}
}

// certificateNames returns the hosts for which the node's MQTT certificate is valid, or nil if it presents none.
func (n *node) certificateNames() []string {
	if n.cfg.MQTT.TLS.Listen == "" && n.cfg.Shared.Listen == "" {
		return nil
	}
	text, _ := os.ReadFile(n.cfg.MQTT.TLS.Cert) // an unreadable file has its own alarm
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		leaf, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			continue // the key
		}
		names := leaf.DNSNames
		for _, ip := range leaf.IPAddresses {
			names = append(names, ip.String())
		}
		return names
	}
	return nil
}
