package nodecert

import (
	"bytes"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/sluice-iot/sluice/cluster"
	"github.com/sluice-iot/sluice/internal/auth/authority"
	"github.com/sluice-iot/sluice/internal/lib/vfs"
	"github.com/sluice-iot/sluice/telemetry"
)

// Dir is the directory with the credentials of one node.
type Dir string

// InData is its place in a data directory.
const InData = cluster.CredentialsDir

// Certificate has the node's certificate and its key. They are one file, so that they are replaced together.
func (d Dir) Certificate() string { return d.path("node.pem") }

// CA has the certificates of those who sign nodes.
func (d Dir) CA() string { return d.path("ca.pem") }

func (d Dir) cluster() string   { return d.path("cluster.json") }
func (d Dir) authority() string { return d.path("authority.json") } // as the cluster has it
func (d Dir) joining() string   { return d.path("joining.key") }    // of a node that waits for its certificate

func (d Dir) path(name string) string { return filepath.Join(string(d), name) }

// Cluster is what a node must know of the others.
type Cluster struct {
	Secret string   `json:"secret"`
	Other  string   `json:"other_secret,omitempty"` // counts, too, while the secret changes
	Seeds  []string `json:"seeds"`
	TLS    bool     `json:"tls"` // between nodes

	Endpoint string `json:"endpoint,omitempty"` // the public host, which every certificate names
}

// Cluster reads that; nil when the directory has none.
func (d Dir) Cluster() (*Cluster, error) {
	b, err := os.ReadFile(d.cluster())
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("%w: give the user that runs sluice access to it", err)
	}
	c := &Cluster{}
	if err := json.Unmarshal(b, c); err != nil {
		return nil, fmt.Errorf("read %s: %w: restore the file", d.cluster(), err)
	}
	return c, nil
}

// Credentials are the content of a directory.
type Credentials struct {
	Certificate []byte // PEM, with those between it and the authority
	Key         []byte // PEM
	CA          []byte // PEM
	Authority   string // sealed
	Cluster     Cluster
}

// Write makes the directory, or replaces its files. What says that it is complete comes last.
func (d Dir) Write(c *Credentials) error {
	b, err := json.MarshalIndent(c.Cluster, "", "  ")
	if err != nil {
		return fmt.Errorf("write node credentials: %w", err)
	}
	if err := d.make(); err != nil {
		return err
	}
	return errors.Join(
		replace(d.CA(), c.CA, 0o644), replace(d.authority(), []byte(c.Authority), 0o600),
		replace(d.Certificate(), slices.Concat(c.Certificate, c.Key), 0o600), replace(d.cluster(), append(b, '\n'), 0o600),
	)
}

func (d Dir) make() error { return remedied(os.MkdirAll(string(d), 0o700)) }

// remedied says what helps where files cannot be written.
func remedied(err error) error {
	if err != nil {
		err = fmt.Errorf("%w: check free disk space, and give the user that runs sluice write access", err)
	}
	return err
}

// replace writes a file so that a crash leaves the old or the new one. It does nothing to one that is the same.
func replace(path string, content []byte, mode os.FileMode) error {
	if old, err := os.ReadFile(path); err == nil && bytes.Equal(old, content) {
		return nil
	}
	return remedied(vfs.ReplaceFile(path, content, mode))
}

// OlderThan reports whether the certificate of another directory was issued later, or is the only one.
func (d Dir) OlderThan(other Dir) bool {
	theirs, err := other.read()
	if err != nil {
		return false
	}
	mine, err := d.read()
	return err != nil || mine.NotBefore.Before(theirs.NotBefore)
}

// Take copies the files that a node needs from another directory, if the certificate there was issued later: what an
// operator has put into place counts until it has been renewed here.
func (d Dir) Take(from Dir) error {
	if !d.OlderThan(from) {
		return nil
	}
	if err := d.make(); err != nil {
		return err
	}
	for _, name := range []func(Dir) string{Dir.CA, Dir.authority, Dir.Certificate} {
		b, err := os.ReadFile(name(from))
		if err == nil {
			err = replace(name(d), b, 0o600)
		}
		if err != nil {
			return fmt.Errorf("import node credentials: %w", err)
		}
	}
	return nil
}

// read reads the certificate.
func (d Dir) read() (*x509.Certificate, error) {
	b, err := os.ReadFile(d.Certificate())
	if err != nil {
		return nil, err
	}
	return parse(b)
}

func parse(text []byte) (*x509.Certificate, error) {
	block, _ := pem.Decode(text)
	if block == nil || block.Type != "CERTIFICATE" {
		return nil, errors.New("no PEM certificate found")
	}
	return x509.ParseCertificate(block.Bytes)
}

// newKey makes a key and its PEM text.
func newKey() (crypto.Signer, []byte, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, nil, fmt.Errorf("generate key: %w", err)
	}
	der, err := x509.MarshalPKCS8PrivateKey(key)
	return key, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}), err
}

// Issue makes a key and a certificate for a node.
func Issue(a *authority.Authority, node telemetry.NodeID, hosts []string, life time.Duration) (certificate, key []byte, err error) {
	signer, key, err := newKey()
	if err != nil {
		return nil, nil, err
	}
	certificate, err = a.Node(signer.Public(), node, hosts, life)
	return certificate, key, err
}

// IssueDevice does the same for a device.
func IssueDevice(a *authority.Authority, id string, life time.Duration) (certificate, key []byte, err error) {
	signer, key, err := newKey()
	if err != nil {
		return nil, nil, err
	}
	certificate, err = a.Device(signer.Public(), id, life)
	return certificate, key, err
}
