package node

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/sluice-iot/sluice/cluster/noderpc"
	"github.com/sluice-iot/sluice/cluster/settings"
	"github.com/sluice-iot/sluice/internal/auth/authority"
	"github.com/sluice-iot/sluice/internal/auth/nodecert"
	"github.com/sluice-iot/sluice/internal/control/health"
	"github.com/sluice-iot/sluice/internal/lib/alarm"
	"github.com/sluice-iot/sluice/internal/lib/clock"
)

type certifier = *authority.Keeper

// openAuthority comes before the network: the certificate of this node may have expired while it was off.
func (n *node) openAuthority(ctx context.Context) {
	n.authority = authority.NewKeeper(n.cfg.Cluster.Secret, n.cfg.Cluster.OtherSecret)
	cfg := nodecert.Config{Node: n.cfg.Node.ID, Hosts: n.cfg.names(), Life: n.cfg.Cluster.CertificateLife, Endpoint: n.publicHost}
	own := nodecert.Open(n.logger, cfg, n.cfg.ownCredentials(), n.authority)
	n.running.Go(func() { own.Run(ctx) })
	n.alarms.RegisterOwn(health.Coded(alarm.CertificateRenewalFailing, own.Troubles))
}

func (n *node) authorityKind() settings.Kind {
	return settings.Kind{Name: authority.Kind, Max: 1, BytesMax: authority.BytesMax, Check: authority.Check, Use: n.authority.Use}
}

func invitationsKind() settings.Kind {
	return settings.Kind{Name: nodecert.Kind, Max: 1, BytesMax: nodecert.BytesMax, Check: nodecert.Check, Use: func(map[string]string) error { return nil }}
}

// offerEvery spaces the attempts while there is no quorum.
const offerEvery = time.Second

// offerAuthority gives a new cluster the authority that its nodes have from sluice cert init. Where the secret changes, the
// first node with the new one seals the authority with that.
func (n *node) offerAuthority(ctx context.Context) {
	mine := n.authority.Text()
	settled := errors.New("the cluster already has this CA")
	for mine != "" && ctx.Err() == nil {
		err := n.settings.Change(ctx, authority.Kind, authority.Kind, func(old string) (string, error) {
			text, err := n.authority.Reseal(cmp.Or(old, mine))
			if err != nil || text == old {
				return "", settled // what is wrong with the one of the cluster is told where it is used
			}
			return text, nil
		})
		if err == nil || errors.Is(err, settled) {
			return
		}
		select {
		case <-ctx.Done():
		case <-time.After(offerEvery):
		}
	}
}

// successorInterval spaces the requests for the cluster's authority.
const successorInterval = 2 * time.Second

// followAuthority fetches the cluster's authority from peers whose certificates this node does not trust, until it has joined.
// From then on the meta group delivers it.
func (n *node) followAuthority(ctx context.Context) {
	c, own := n.cfg.Cluster, n.cfg.ownCredentials()
	for said := ""; c.TLS.CA == own.CA() && n.joined.Load() == nil; {
		for _, peer := range n.refusals.Untrusted() {
			addr, err := n.gossip.Resolve(peer)
			if err != nil {
				continue
			}
			if err = nodecert.FetchSuccessor(ctx, addr, own, n.authority, c.Secret, c.OtherSecret); err == nil {
				n.logger.Info("fetched the current cluster CA", "peer", peer)
				break
			}
			if ctx.Err() == nil && err.Error() != said {
				said = err.Error()
				n.logger.Warn("cannot fetch the current cluster CA", "peer", peer, "err", err)
			}
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(successorInterval):
		}
	}
}

// gossipAddress is where others reach the membership of a node.
var gossipAddress = noderpc.Method[struct{}, string]{Name: "gossip address"}

// seedsMax is how long a new node waits for the addresses of nodes that are slow.
const seedsMax = 2 * time.Second

// openDoor lets new nodes in.
func (n *node) openDoor() *nodecert.Host {
	return nodecert.NewHost(nodecert.Host{
		Logger: n.logger, Node: n.cfg.Node.ID, Life: n.cfg.Cluster.CertificateLife, Keeper: n.authority,
		Cluster: func(ctx context.Context) nodecert.Cluster {
			return nodecert.Cluster{
				Secret: n.cfg.Cluster.Secret, Other: n.cfg.Cluster.OtherSecret, Seeds: n.seeds(ctx), TLS: n.cfg.Cluster.TLS.Cert != "",
				Endpoint: n.publicHost(),
			}
		},
		Change: func(ctx context.Context, edit func(string) (string, error)) error {
			if n.joined.Load() == nil {
				return errors.New("this node is starting: try again in a moment")
			}
			return n.settings.Change(ctx, nodecert.Kind, nodecert.Kind, edit)
		},
	})
}

// seeds are the gossip addresses of the nodes that can be reached.
func (n *node) seeds(ctx context.Context) []string {
	out := append([]string{n.cfg.Cluster.gossipReachedAt()}, n.cfg.Cluster.Seeds...)
	var peers []string
	for _, peer := range n.meta.Peers() {
		if n.mux.Connected(peer) {
			peers = append(peers, peer)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, seedsMax)
	defer cancel()
	for _, a := range gossipAddress.AskAll(ctx, n.nodes, peers, struct{}{}) {
		if a.Err == nil {
			out = append(out, a.Value)
		}
	}
	slices.Sort(out)
	return slices.Compact(out)
}

// admits says why a new node could not talk to this one, though it had a certificate of the authority.
func (n *node) admits() error {
	a, err := n.authority.Authority()
	t := n.cfg.Cluster.TLS
	if err != nil || t.Cert == "" {
		return err
	}
	pair, err := tls.LoadX509KeyPair(t.Cert, t.Key)
	if err != nil {
		return fmt.Errorf("read cluster.tls: %w", err)
	}
	trusted, between := x509.NewCertPool(), x509.NewCertPool()
	trusted.AppendCertsFromPEM(a.NodesCA())
	for _, der := range pair.Certificate[1:] {
		if c, err := x509.ParseCertificate(der); err == nil {
			between.AddCert(c)
		}
	}
	if _, err := pair.Leaf.Verify(x509.VerifyOptions{Roots: trusted, Intermediates: between, CurrentTime: clock.Now()}); err != nil {
		return fmt.Errorf("the cluster.tls certificate (%s) was not issued by the cluster's CA, so a new node would not trust this one: use the certificates in %s on all nodes, or issue the new node's certificate from your own CA", t.Cert, n.cfg.ownCredentials())
	}
	return nil
}
