package node

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/sluice-iot/sluice/internal/auth/nodecert"
)

// ownCredentials is where the node keeps, and renews, its certificate.
func (c *Config) ownCredentials() nodecert.Dir {
	return nodecert.Dir(filepath.Join(c.Node.Data, nodecert.InData))
}

// takeCredentials fills in what the configuration leaves to the node's credentials. file is that of the configuration.
func (c *Config) takeCredentials(file string) error {
	own := c.ownCredentials()
	from := own
	if dir := c.Cluster.Credentials; dir != "" {
		if !filepath.IsAbs(dir) {
			dir = filepath.Join(filepath.Dir(file), dir)
		}
		c.Cluster.Credentials, from = dir, nodecert.Dir(dir)
	}
	known, err := from.Cluster()
	if err == nil && known == nil && from != own {
		err = fmt.Errorf("%s has no cluster.json: specify the directory that sluice cert init created for this node", from)
	}
	if err != nil && (from != own || c.Cluster.Secret == "") { // others look at the data directory
		return fmt.Errorf("cluster.credentials: %w", err)
	}
	if from != own && !own.OlderThan(from) {
		from = own
	}
	files := ClusterTLSConfig{Cert: from.Certificate(), Key: from.Certificate(), CA: from.CA()}
	if known != nil {
		if c.Cluster.Secret == "" {
			c.Cluster.Secret, c.Cluster.OtherSecret = known.Secret, cmp.Or(c.Cluster.OtherSecret, known.Other)
		}
		if len(c.Cluster.Seeds) == 0 {
			c.Cluster.Seeds = known.Seeds
		}
		if known.TLS && c.Cluster.TLS == (ClusterTLSConfig{}) {
			c.Cluster.TLS = files
		}
	}
	if _, err := os.Stat(files.Cert); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if t := &c.MQTT.TLS; t.Cert == "" && t.Key == "" {
		t.Cert, t.Key = files.Cert, files.Key
	}
	if t := &c.HTTP.TLS; t.Enabled && t.Cert == "" && t.Key == "" {
		t.Cert, t.Key = files.Cert, files.Key
	}
	return nil
}

// keepCredentials copies what cluster.credentials has to where the node renews it, and uses the copies.
func (c *Config) keepCredentials() error {
	if c.Cluster.Credentials == "" {
		return nil
	}
	from, own := nodecert.Dir(c.Cluster.Credentials), c.ownCredentials()
	if err := own.Take(from); err != nil {
		return fmt.Errorf("cluster.credentials: %w", err)
	}
	for _, file := range []*string{&c.Cluster.TLS.Cert, &c.Cluster.TLS.Key, &c.Cluster.TLS.CA, &c.MQTT.TLS.Cert, &c.MQTT.TLS.Key, &c.HTTP.TLS.Cert, &c.HTTP.TLS.Key} {
		switch *file {
		case from.Certificate():
			*file = own.Certificate()
		case from.CA():
			*file = own.CA()
		}
	}
	return nil
}

// names are the hosts by which others know the node.
func (c *Config) names() (out []string) {
	for _, addr := range []string{c.Cluster.reachedAt(), c.MQTT.Advertise, c.HTTP.Advertise} {
		out = append(out, hostsOf(addr)...)
	}
	return out
}
