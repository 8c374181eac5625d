package node

import (
	"context"
	"fmt"
	"net"

	"github.com/sluice-iot/sluice/broker"
	"github.com/sluice-iot/sluice/internal/auth/trust"
	"github.com/sluice-iot/sluice/internal/control/health"
	"github.com/sluice-iot/sluice/internal/features/identity/devices"
	"github.com/sluice-iot/sluice/internal/features/identity/provision"
	"github.com/sluice-iot/sluice/internal/lib/alarm"
	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/internal/lib/secretbox"
	"github.com/sluice-iot/sluice/internal/lib/tlsfiles"
)

// openLogin prepares what decides who an MQTT client is. It is used once the cluster is joined.
func (n *node) openLogin() error {
	cfg := devices.LoginConfig{Cluster: n.origin, Names: broker.CertificateIdentity{Name: n.cfg.MQTT.TLS.Identity}, Closed: n.cfg.MQTT.TLS.ClientAuth == tlsfiles.ClientAuthRequired}
	if err := n.vouchers(&cfg); err != nil {
		return fmt.Errorf("mqtt.auth: %w", err)
	}
	cfg.IgnorePassword = n.cfg.MQTT.TLS.IgnorePassword
	cfg.IsSite = n.isSite
	n.vault = devices.NewVault(func() devices.Documents { return n.settings })
	cfg.Vault = n.vault
	cfg.Admit = n.checkDeviceTrust
	cfg.Provision = func(ctx context.Context, of *trust.Claim, c *broker.Credentials) (string, error) {
		from, _, _ := net.SplitHostPort(c.Remote.String())
		leaf := c.TLS.PeerCertificates[0]
		return n.provision.Enroll(ctx, provision.Caller{Authority: of.Authority, Client: c.Client, From: from}, of.Template, leaf, trust.Parameters(leaf))
	}
	n.login = devices.NewLogin(n.logger, &devices.Registry{Count: n.meta.Shards, Resized: n.resized}, cfg)
	n.alarms.Register(func() []alarm.Alarm { return n.login.Authorities.AlarmDetails(clock.Now()) })
	n.alarms.RegisterOwn(health.Coded(alarm.DeviceLoginFailing, n.login.OwnTroubles))
	return n.loadCoAPCertificate()
}

// Names of protocols for ALPN. Clients of AWS want the first one where HTTPS has the same port.
var (
	mqttProtocols = []string{"x-amzn-mqtt-ca", "mqtt"}
	httpProtocols = []string{"h2", "http/1.1"}
)

// asksClients reports whether devices log in with credentials, or may have a certificate to become one.
func (n *node) asksClients() bool {
	return n.login.Mode() != devices.Off || n.provision.HasCertificates()
}

// askClients lets the login decide who may connect, and has clients asked for certificates of any authority while
// credentials are on.
func (n *node) askClients(cfg *broker.Config) {
	cfg.Authenticator, cfg.Unproven = gatedLogin{provision.Login{Login: n.login, Service: n.provision}, &n.resizing.requests}, n.login.Unproven
	n.checkWebSocketHosts(cfg)
	for i := range cfg.Endpoints {
		e := &cfg.Endpoints[i]
		if e.TLS == nil {
			continue
		}
		n.login.Trust(tlsfiles.Authorities(e.TLS)) // all have the same files
		e.TLS = n.tickets.Config(tlsfiles.Shared(tlsfiles.Service{Protocols: mqttProtocols, Config: tlsfiles.Anybody(e.TLS, n.asksClients)}))
	}
}

// expeller ends the connections of devices that may not log in any more.
func (n *node) expeller() *devices.Expeller {
	e := &devices.Expeller{
		Logger: n.logger, Login: n.login, Nodes: n.nodes, Peers: n.meta.Peers, Leaving: n.host.Leaving, Broker: func() *broker.Broker { return n.broker.Load() },
		Connects: func(peer string) bool { return peer == n.identity.Peer() || n.mux.Connected(peer) },
	}
	e.Handle()
	return e
}

// sharePasswordDigests spares this node the hashes that other nodes have computed, until ctx ends.
func (n *node) sharePasswordDigests(ctx context.Context) {
	secrets := secretbox.Keyring{n.cfg.Cluster.Secret, n.cfg.Cluster.OtherSecret}
	devices.NewDigestSharer(n.logger, n.login, n.nodes, secrets).Run(ctx, func() (peers []string) {
		for _, peer := range n.meta.Peers() {
			if peer != n.identity.Peer() && n.mux.Connected(peer) {
				peers = append(peers, peer)
			}
		}
		return peers
	})
}
