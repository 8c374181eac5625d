package bench

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"github.com/sluice-iot/sluice/internal/dev/devcluster"
)

// SecureCluster starts a cluster whose nodes also have a TLS listener with a self-signed certificate. It returns these addresses
// in the order of the nodes.
func (s *Setup) SecureCluster(ctx context.Context, environ ...string) (c *devcluster.Cluster, addrs []string, stop func() error, err error) {
	dir, err := os.MkdirTemp("", "sluice-bench-tls-")
	if err != nil {
		return nil, nil, nil, fmt.Errorf("create certificate directory: %w", err)
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, os.RemoveAll(dir))
		}
	}()
	cert, key := filepath.Join(dir, "cert.pem"), filepath.Join(dir, "key.pem")
	if err := selfSigned(cert, key); err != nil {
		return nil, nil, nil, err
	}
	port, err := devcluster.FreePorts(ClusterNodes)
	if err != nil {
		return nil, nil, nil, err
	}
	for i := range ClusterNodes {
		addrs = append(addrs, net.JoinHostPort("127.0.0.1", strconv.Itoa(port+i)))
	}
	c, end, err := FreshCluster(ctx, s.Dir, devcluster.Options{Binary: s.Binary, Nodes: ClusterNodes, Shards: s.Shards, Debug: true,
		Environ: append([]string{"SLUICE_MQTT_TLS_CERT=" + cert, "SLUICE_MQTT_TLS_KEY=" + key}, environ...),
		Prefix:  func(i int) []string { return []string{"env", "SLUICE_MQTT_TLS_LISTEN=" + addrs[i]} }})
	return c, addrs, func() error { return errors.Join(end(), os.RemoveAll(dir)) }, err
}

// selfSigned writes a certificate for a day and its key, on the curve that servers sign fastest with.
func selfSigned(cert, key string) error {
	k, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return fmt.Errorf("generate key: %w", err)
	}
	tmpl := &x509.Certificate{SerialNumber: big.NewInt(1), NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(24 * time.Hour)}
	der, err := x509.CreateCertificate(rand.Reader, tmpl, tmpl, &k.PublicKey, k)
	if err != nil {
		return fmt.Errorf("create certificate: %w", err)
	}
	keyDER, err := x509.MarshalECPrivateKey(k)
	if err != nil {
		return fmt.Errorf("encode a key: %w", err)
	}
	return errors.Join(os.WriteFile(cert, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), 0o600),
		os.WriteFile(key, pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: keyDER}), 0o600))
}
