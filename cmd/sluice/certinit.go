package main

import (
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/auth/nodecert"
	"github.com/sluice-iot/sluice/cluster"
	"github.com/sluice-iot/sluice/node"
	"github.com/sluice-iot/sluice/telemetry"
)

type certInitCmd struct {
	Dir  string   `arg:"" type:"path" help:"Directory for the authority and for one directory a node. Keep it where nobody else can read it."`
	Node []string `sep:"none" required:"" placeholder:"ID[/ZONE]=HOST,..." help:"A node with the names and addresses that others know it by; other nodes use the first. May be repeated."`
	Data string   `default:"/var/lib/sluice" help:"Data directory on the machines of the nodes."`
}

// Help is shown with --help.
func (certInitCmd) Help() string {
	return `It needs no cluster, and makes what the nodes of a new one need: certificate, key, secret, and a configuration
with TLS everywhere. Without /ZONE, each node is a zone of its own. Run it again to add a node; what is there stays as it is.

  sluice cert init cluster --node n0/a=10.0.0.1,n0.example.net --node n1/b=10.0.1.1 --node n2/c=10.0.2.1`
}

// planned is a node of the command line.
type planned struct {
	id    telemetry.NodeID
	zone  telemetry.Zone
	hosts []string
}

func planOf(text string) (p planned, err error) {
	name, hosts, ok := strings.Cut(text, "=")
	id, zone, zoned := strings.Cut(name, "/")
	if !zoned {
		zone = id
	}
	p = planned{telemetry.NodeID(id), telemetry.Zone(zone), strings.Split(hosts, ",")}
	if !ok || strings.ContainsAny(hosts, " /") || strings.HasPrefix(hosts, ",") || hosts == "" {
		return p, fmt.Errorf("--node %s: write n0=10.0.0.1 or n0/a=n0.example.net,10.0.0.1", text)
	}
	for _, host := range p.hosts {
		if strings.Contains(host, ":") && net.ParseIP(host) == nil {
			return p, fmt.Errorf("--node %s: %s has a port: name the host alone", text, host)
		}
	}
	if err := errors.Join(cluster.ValidateNodeID(p.id), cluster.ValidateZone(p.zone)); err != nil {
		return p, fmt.Errorf("--node %s: %w", text, err)
	}
	return p, nil
}

// Run implements kong.
func (c *certInitCmd) Run() error {
	var nodes []planned
	for _, text := range c.Node {
		p, err := planOf(text)
		if err != nil {
			return err
		}
		nodes = append(nodes, p)
	}
	o, err := nodecert.OpenOffline(c.Dir, time.Now())
	if err != nil {
		return err
	}
	made := 0
	for _, p := range nodes {
		o.Expect(net.JoinHostPort(p.hosts[0], "7401"))
	}
	for _, p := range nodes {
		path, err := o.Node(p.id, p.hosts, node.Defaults().Cluster.CertificateLife, map[string]string{"sluice.yaml": p.config(c.Data)})
		if errors.Is(err, nodecert.ErrExists) {
			fmt.Fprintf(stdout, "%s  %v\n", path, err)
			continue
		}
		if err != nil {
			return err
		}
		made++
		fmt.Fprintln(stdout, path)
	}
	if made == 0 {
		return nil
	}
	first := nodes[0]
	_, err = fmt.Fprintf(stdout, `
Copy each directory to /etc/sluice on its machine, readable by the user that runs sluice alone, and start all nodes:
  sluice node --config /etc/sluice/sluice.yaml
A new cluster is then made on one of them, by somebody who may read its data directory:
  export SLUICE_API=https://%s SLUICE_API_CA=/etc/sluice/ca.pem
  sluice cluster init --token-file %s/admin.token
Devices and people trust %s. Whoever has %s can make certificates of this cluster: keep it safe.
`, net.JoinHostPort(first.hosts[0], "8080"), c.Data, o.CA(), filepath.Clean(c.Dir))
	return err
}

// config is the configuration of a node with TLS everywhere.
func (p *planned) config(data string) string {
	host, clients := p.hosts[0], "0.0.0.0"
	between, advertise := host, ""
	if ip := net.ParseIP(host); ip == nil { // the name may stand for an address in front of this machine
		between = "0.0.0.0"
		advertise = fmt.Sprintf("\n  advertise: %q", net.JoinHostPort(host, "7400"))
	} else if ip.IsLoopback() {
		clients = host // a local cluster is not for others
	}
	at := func(host, port string) string { return fmt.Sprintf("%q", net.JoinHostPort(host, port)) }
	return fmt.Sprintf(`# Node %s, made by sluice cert init. sluice config print shows all keys.
node:
  id: %q
  zone: %q
  data: %q
cluster:
  credentials: .          # this directory
  listen: %s%s
  gossip: %s
mqtt:
  listen: ""              # no MQTT without TLS
  advertise: %s
  tls:
    listen: %s
http:
  listen: %s
  advertise: %s
  tls:
    enabled: true
  auth:
    anonymous: none       # whoever uses the API needs a token: sluice token
`, p.id, p.id, p.zone, data, at(between, "7400"), advertise, at(between, "7401"), at(host, "8883"), at(clients, "8883"), at(clients, "8080"), at(host, "8080"))
}
