package node

import (
	"github.com/sluice-iot/sluice/cluster/gossip"
	"github.com/sluice-iot/sluice/internal/console"
	"github.com/sluice-iot/sluice/internal/httpapi"
)

func (n *node) mountConsole(srv *httpapi.Server) error {
	cfg := console.Config{
		Node: n.identity.Node(), Version: n.version, Secrets: []string{n.cfg.Cluster.Secret, n.cfg.Cluster.OtherSecret},
		Nodes: func() (out []console.Node) {
			for _, m := range n.gossip.Members() {
				if m.State == gossip.Alive {
					out = append(out, console.Node{ID: m.Node, Zone: m.Zone, HTTP: m.HTTP})
				}
			}
			return out
		},
	}
	if n.signOn != nil {
		cfg.SignOn = n.signOn
	}
	pages, err := console.New(n.logger, cfg, srv)
	if err == nil {
		srv.Mount(pages)
	}
	return err
}
