package devcluster

import (
	"crypto/tls"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/sluice-iot/sluice/internal/auth/nodecert"
	"github.com/sluice-iot/sluice/internal/lib/tlsfiles"
	"github.com/sluice-iot/sluice/telemetry"
)

// URL is where the node answers HTTP.
func (n *NodeInfo) URL() string {
	if n.CA != "" {
		return "https://" + n.HTTP
	}
	return "http://" + n.HTTP
}

func (n *NodeInfo) tls() (*tls.Config, error) {
	if n.CA == "" {
		return nil, nil
	}
	return tlsfiles.Client(n.CA, "", "")
}

// nodeLife is that of the certificates with which the nodes start; they renew them.
const nodeLife = 90 * 24 * time.Hour

func authorityDir(dir string) string { return filepath.Join(dir, "authority") }

// Secured reports whether the cluster in a directory is a secure one.
func Secured(dir string) bool {
	return exists(authorityDir(dir))
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// Authority opens that of a secure cluster.
func (c *Cluster) Authority() (*nodecert.Offline, error) {
	return nodecert.OpenOffline(authorityDir(c.opt.Dir), time.Now())
}

// trust completes the configuration of a node with what it proves to others who it is: a secret, or a certificate, and
// then it speaks TLS alone.
func (c *Cluster) trust(n *NodeInfo, cfg map[string]any) error {
	between := cfg["cluster"].(map[string]any)
	if !c.opt.Secure {
		secret, err := c.secret()
		between["secret"] = secret
		if err != nil || !c.opt.Edge {
			return err
		}
		between["credentials"], err = c.edgeCredentials(n, secret)
		return err
	}
	a, err := c.Authority()
	if err != nil {
		return err
	}
	dir, err := a.Node(telemetry.NodeID(n.ID), nil, nodeLife, nil)
	if err != nil && !errors.Is(err, nodecert.ErrExists) {
		return fmt.Errorf("create certificate for %s: %w", n.ID, err)
	}
	n.CA = a.CA()
	if own := nodecert.Dir(filepath.Join(n.Data, nodecert.InData)).CA(); exists(own) { // the authority may have been replaced
		n.CA = own
	}
	between["credentials"] = dir
	cfg["mqtt"] = map[string]any{"listen": "", "tls": map[string]any{"listen": n.MQTT}}
	cfg["http"] = map[string]any{"listen": n.HTTP, "tls": map[string]any{"enabled": true}, "auth": map[string]any{"anonymous": "none"}}
	return nil
}

// edgeCredentials gives a node of an open cluster a CA and a certificate. The CA is sealed with the cluster's secret, so an
// existing cluster can adopt it.
func (c *Cluster) edgeCredentials(n *NodeInfo, secret string) (string, error) {
	dir := filepath.Dir(c.EdgeCA())
	if err := errors.Join(os.MkdirAll(dir, 0o700), os.WriteFile(filepath.Join(dir, "secret"), []byte(secret+"\n"), 0o600)); err != nil {
		return "", fmt.Errorf("create the CA for edge agents: %w", err)
	}
	a, err := nodecert.OpenOffline(dir, time.Now())
	if err != nil {
		return "", err
	}
	if dir, err = a.Node(telemetry.NodeID(n.ID), c.opt.Hosts, nodeLife, nil); err != nil && !errors.Is(err, nodecert.ErrExists) {
		return "", fmt.Errorf("create certificate for %s: %w", n.ID, err)
	}
	return dir, nil
}

// EdgeCA is the file with the CA of a cluster that has Options.Edge without Secure.
func (c *Cluster) EdgeCA() string { return filepath.Join(c.opt.Dir, "edge-authority", "ca.pem") }
