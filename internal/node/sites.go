package node

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/internal/control/endpoint"
	"github.com/sluice-iot/sluice/internal/features/alerts/rules"
	"github.com/sluice-iot/sluice/internal/features/backup/host"
	"github.com/sluice-iot/sluice/internal/features/sites"
	"github.com/sluice-iot/sluice/shard/device/health"
	"github.com/sluice-iot/sluice/shard/device/session"
	"github.com/sluice-iot/sluice/store/lineage"
	"github.com/sluice-iot/sluice/telemetry"
)

// openSites connects the service for edge agents. It needs the other services.
func (n *node) openSites() {
	n.sites.Open(sites.Deps{
		Node: string(n.identity.Node()), Documents: n.settings, Shards: n.router, Provision: n.provision,
		Nodes: n.nodes, Peers: n.reachablePeers, IsLeader: n.meta.IsLeader, ShardCount: n.meta.Shards,
		Endpoint:  n.siteEndpoint,
		ClusterID: n.identity.ClusterID, History: n.ledHistory, Call: n.router.Call,
		WatchesInputs: func() bool { return rules.WatchesInputs(n.meta.State().Settings[health.Settings].Texts) },
		InForce:       n.coordinator.AwaitSettings, Account: n.login.Account, DeleteDevice: n.services.fleet.DeleteDevice, Alert: n.siteAlert,
		RangeDeletions: n.recentRangeDeletions,
		Ingest: func(p *telemetry.Publish, forSubscribers func() []*session.Message, done func(telemetry.Result)) {
			n.intake.Publish(p, n.pubsub.AnnounceFunc(forSubscribers, done))
		},
	}, n.aws)
	n.manageSites()
}

func (n *node) recentRangeDeletions(ctx context.Context, ids []string) (map[string]telemetry.RangeDeletions, error) {
	all, err := n.router.DeletedRanges(ctx, ids)
	wentBack := max(n.hold().Since, host.RestoredAt(n.meta.State()).UnixMicro())
	recent := map[string]telemetry.RangeDeletions{}
	for _, d := range all {
		if d.At > wentBack {
			recent[d.Device] = append(recent[d.Device], d)
		}
	}
	return recent, err
}

func (n *node) ledHistory(ctx context.Context, id telemetry.ShardID) (h lineage.History) {
	if replica, ok := n.host.Shard(id); ok {
		h, _ = replica.History(ctx) // fails unless the replica leads
	}
	return h
}

func (n *node) isSite(id string) bool {
	_, ok := n.sites.Lookup(id)
	return ok
}

func (n *node) siteLife(id string) time.Duration {
	site, _ := n.sites.Lookup(id)
	return site.Lifetime
}

func (n *node) siteEndpoint() (e sites.Endpoint, err error) {
	var missing []string
	ca, err := n.authority.Authority()
	if err != nil {
		missing = append(missing, "a CA (run sluice cert authority create)")
	}
	if n.cfg.Shared.Listen == "" {
		missing = append(missing, "the shared port (set shared.listen, for example to 0.0.0.0:443)")
	}
	if missing != nil {
		return e, fmt.Errorf("edge agents need %s; for a local cluster, use sluice dev --edge", strings.Join(missing, " and "))
	}
	files, _ := n.cfg.sharedFiles()
	pair, err := tls.LoadX509KeyPair(files.Cert, files.Key)
	if err != nil {
		return e, fmt.Errorf("read the certificate of the shared port: %w", err)
	}
	host, port, _ := net.SplitHostPort(n.cfg.Shared.Listen) // validated at startup
	e = sites.Endpoint{Hosts: slices.Concat(hostsOf(n.cfg.MQTT.Advertise), []string{host}, n.cfg.names()), Port: port}
	if public := endpoint.Of(n.meta.State()); public.Host != "" {
		if public.GatewayPort != 0 {
			port = strconv.Itoa(public.GatewayPort)
		}
		e.Public = net.JoinHostPort(public.Host, port)
	}
	e.Chain, err = x509.ParseCertificates(slices.Concat(sites.WithRoot(pair.Certificate, ca.NodesCA())...))
	return e, err
}

// presentRoot adds the cluster's CA to the chain of the shared port, so that an enrolling agent can pin it. Clients that
// ask for MQTT are spared the bytes.
func (n *node) presentRoot(shared *tls.Config) *tls.Config {
	choose := shared.GetConfigForClient
	shared.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		c, err := choose(hello) // a copy
		if err != nil || !n.sites.Any() || slices.Equal(c.NextProtos, mqttProtocols) {
			return c, err
		}
		if ca, err := n.authority.Authority(); err == nil {
			c.Certificates = slices.Clone(c.Certificates)
			c.Certificates[0].Certificate = sites.WithRoot(c.Certificates[0].Certificate, ca.NodesCA())
		}
		return c, nil
	}
	return shared
}
