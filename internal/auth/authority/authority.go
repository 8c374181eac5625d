package authority

import (
	"bytes"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	// life of an authority: devices have it built in. It ends before 2050, when the form of times in certificates
	// changes, which old TLS libraries do not read.
	life = 20 * 365 * 24 * time.Hour
	// backdated is how far behind the clock of somebody who looks at a new certificate may be.
	backdated = time.Hour
)

// Authority signs certificates. Of several issuers the first one signs, and all are trusted.
type Authority struct{ nodes, devices []issuer }

type issuer struct {
	cert  *x509.Certificate
	key   crypto.Signer
	above []*x509.Certificate // up to one that others trust; none: that is cert itself

	former bool // it has signed, see Replace
}

// New makes the authorities of a cluster.
func New(now time.Time) (*Authority, error) { return NewWith(now, nil, nil) }

// NewWith does the same where the operator has none for nodes or for devices.
func NewWith(now time.Time, nodes, devices *Own) (*Authority, error) {
	part := func(own *Own, name string) ([]issuer, error) {
		make := func() (issuer, error) { return newIssuer("Sluice "+name, now) }
		if own != nil {
			make = func() (issuer, error) { return own.issuer(now) }
		}
		i, err := make()
		if err != nil {
			return nil, fmt.Errorf("CA for %s: %w", name, err)
		}
		return []issuer{i}, nil
	}
	a := &Authority{}
	var err error
	if a.nodes, err = part(nodes, "nodes"); err != nil {
		return nil, err
	}
	a.devices, err = part(devices, "devices")
	if err == nil && a.nodes[0].cert.Equal(a.devices[0].cert) {
		err = errors.New("nodes and devices need separate CAs, or a device could impersonate a node: omit one to have it generated")
	}
	if err != nil {
		return nil, err
	}
	return a, nil
}

func newIssuer(name string, now time.Time) (issuer, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return issuer{}, fmt.Errorf("generate CA key: %w", err)
	}
	// Two clusters have two names, by which a client that trusts both finds the right one.
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: name + " " + rand.Text()[:8]}, NotBefore: now.Add(-backdated), NotAfter: now.Add(life),
		IsCA: true, BasicConstraintsValid: true, MaxPathLenZero: true, KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageCRLSign,
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		return issuer{}, fmt.Errorf("create CA certificate: %w", err)
	}
	cert, err := x509.ParseCertificate(der)
	return issuer{cert: cert, key: key}, err
}

// Device issues the certificate of a device, as PEM. Its common name is the device's id, and it is good for clients
// alone. It ends with the authority if that is earlier.
func (a *Authority) Device(key crypto.PublicKey, id string, life time.Duration) ([]byte, error) {
	if !telemetry.ValidDeviceID(id) {
		return nil, fmt.Errorf("invalid device id %q", id)
	}
	return a.devices[0].issue(key, life, &x509.Certificate{
		Subject: pkix.Name{CommonName: id}, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	})
}

// Node issues the certificate of a node, as PEM, for its id and the names and addresses that others know it by.
func (a *Authority) Node(key crypto.PublicKey, id telemetry.NodeID, hosts []string, life time.Duration) ([]byte, error) {
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: string(id)}, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}
	for _, host := range append([]string{string(id)}, hosts...) {
		if ip := net.ParseIP(host); ip != nil {
			template.IPAddresses = append(template.IPAddresses, ip)
		} else if !slices.Contains(template.DNSNames, host) {
			template.DNSNames = append(template.DNSNames, host)
		}
	}
	return a.nodes[0].issue(key, life, template)
}

func (i *issuer) issue(key crypto.PublicKey, life time.Duration, template *x509.Certificate) ([]byte, error) {
	if err := CheckKey(key); err != nil {
		return nil, err
	}
	now := clock.Now()
	end := now.Add(life)
	if life <= 0 {
		return nil, fmt.Errorf("invalid certificate lifetime %v", life)
	}
	if i.cert.NotAfter.Before(end) {
		end = i.cert.NotAfter
	}
	if !now.Before(end) {
		return nil, fmt.Errorf("CA %s has expired (%s): rotate it with sluice cert authority replace", i.cert.Subject.CommonName, end.Format(time.RFC3339))
	}
	// The serial number is left out: x509 draws it.
	template.NotBefore, template.NotAfter, template.KeyUsage, template.BasicConstraintsValid = now.Add(-min(backdated, life)), end, x509.KeyUsageDigitalSignature, true
	der, err := x509.CreateCertificate(rand.Reader, template, i.cert, key, i.key)
	if err != nil {
		return nil, fmt.Errorf("sign the certificate of %s: %w", template.Subject.CommonName, err)
	}
	chain := encode(der)
	for n, c := range append([]*x509.Certificate{i.cert}, i.above...) {
		if n < len(i.above) { // the last one is what others have
			chain = append(chain, encode(c.Raw)...)
		}
	}
	return chain, nil
}

func encode(der []byte) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
}

// NodesCA is what devices, people and nodes trust: the certificates that sign nodes, as PEM.
func (a *Authority) NodesCA() []byte { return certificates(a.nodes) }

// SigningCA are those of NodesCA that new certificates of nodes are signed with.
func (a *Authority) SigningCA() []byte { return certificates(a.nodes[:1]) }

// DevicesCA are the certificates that sign devices, as PEM. Those above them are left out: what else they have signed
// is no device of this cluster.
func (a *Authority) DevicesCA() (out []byte) {
	for _, i := range a.devices {
		out = append(out, encode(i.cert.Raw)...)
	}
	return out
}

func certificates(issuers []issuer) []byte {
	var b bytes.Buffer
	for _, i := range issuers {
		for _, c := range append([]*x509.Certificate{i.cert}, i.above...) {
			b.Write(encode(c.Raw))
		}
	}
	return b.Bytes()
}

// Issuer describes one of the certificates that sign, or have signed.
type Issuer struct {
	Name        string
	Expires     time.Time
	Certificate []byte // PEM, with those above it
}

// Issuers are those of nodes and of devices; the first of each signs.
func (a *Authority) Issuers() (nodes, devices []Issuer) {
	describe := func(issuers []issuer) (out []Issuer) {
		for i := range issuers {
			out = append(out, Issuer{issuers[i].cert.Subject.String(), issuers[i].cert.NotAfter, certificates(issuers[i : i+1])})
		}
		return out
	}
	return describe(a.nodes), describe(a.devices)
}

// ErrNone is for a cluster without an authority.
var ErrNone = errors.New("this cluster has no CA to issue certificates: create one with sluice cert authority create")
