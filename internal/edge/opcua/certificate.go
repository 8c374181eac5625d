package opcua

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/vfs"
)

const (
	applicationName = "sluice-edge"
	productURI      = "urn:sluice:edge"
	certificateFile = "opcua-client.der" // servers import DER
	keyFile         = "opcua-client.key"
	keyBits         = 2048 // the only size that all security policies allow
)

// identity is the application instance certificate, which all clients of an agent share. Without security, only uri is set.
type identity struct {
	uri         string
	path        string
	certificate []byte
	key         *rsa.PrivateKey
}

// loadIdentity creates the certificate if there is none.
func loadIdentity(dir string) (identity, error) {
	path := filepath.Join(dir, certificateFile)
	der, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		der, err = createIdentity(dir)
	}
	if err != nil {
		return identity{}, err
	}
	keyPEM, err := os.ReadFile(filepath.Join(dir, keyFile))
	if err != nil {
		return identity{}, err
	}
	pair, err := tls.X509KeyPair(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), keyPEM)
	if err != nil {
		return identity{}, fmt.Errorf("%s: %w; delete the file to generate a new certificate", path, err)
	}
	key, ok := pair.PrivateKey.(*rsa.PrivateKey)
	if !ok || len(pair.Leaf.URIs) == 0 {
		return identity{}, fmt.Errorf("%s needs an RSA key and a URI as subject alternative name", path)
	}
	return identity{uri: pair.Leaf.URIs[0].String(), path: path, certificate: der, key: key}, nil
}

// createIdentity writes the certificate last, so that an interrupted attempt is repeated.
func createIdentity(dir string) ([]byte, error) {
	key, err := rsa.GenerateKey(rand.Reader, keyBits)
	if err != nil {
		return nil, err
	}
	template := certificateTemplate(&key.PublicKey)
	der, err := x509.CreateCertificate(rand.Reader, template, template, &key.PublicKey, key)
	if err != nil {
		return nil, err
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	keyPEM := pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(key)})
	if err := vfs.ReplaceFile(filepath.Join(dir, keyFile), keyPEM, 0o600); err != nil {
		return nil, err
	}
	return der, vfs.ReplaceFile(filepath.Join(dir, certificateFile), der, 0o644)
}

// certificateTemplate has fixed dates, because the clocks of both the gateway and the server may be unset.
func certificateTemplate(key *rsa.PublicKey) *x509.Certificate {
	host, err := os.Hostname()
	if err != nil || host == "" || strings.ContainsFunc(host, func(r rune) bool { return r <= ' ' || r > '~' }) {
		host = "localhost"
	}
	id := sha256.Sum256(x509.MarshalPKCS1PublicKey(key))
	return &x509.Certificate{
		Subject:   pkix.Name{CommonName: applicationName, Organization: []string{"Sluice"}, OrganizationalUnit: []string{host}},
		URIs:      []*url.URL{{Scheme: "urn", Opaque: fmt.Sprintf("sluice:edge:%x", id[:8])}},
		DNSNames:  []string{host},
		NotBefore: time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC),
		NotAfter:  time.Date(2049, 12, 31, 0, 0, 0, 0, time.UTC),
		KeyUsage: x509.KeyUsageDigitalSignature | x509.KeyUsageContentCommitment | x509.KeyUsageKeyEncipherment |
			x509.KeyUsageDataEncipherment | x509.KeyUsageCertSign,
		ExtKeyUsage:           []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth, x509.ExtKeyUsageServerAuth},
		BasicConstraintsValid: true,
		SubjectKeyId:          id[:20],
		AuthorityKeyId:        id[:20],
	}
}
