package million

import (
	"cmp"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/bench/fleetfile"
	"github.com/sluice-iot/sluice/shard/device/credentials"
)

// logins registers the clients of one generator and connects them. Their secrets exist only in its memory.
type logins struct {
	spec    *fleetfile.Fleet
	timeout time.Duration
	tls     *tls.Config       // nil for plain TCP
	key     *ecdsa.PrivateKey // of all certificates, which makes no difference to a server

	mu      sync.Mutex        // guards secrets during the registration
	secrets map[string]string // by client: a token, a password or a certificate in DER
}

func newLogins(spec *fleetfile.Fleet, timeout time.Duration, conf *tls.Config) (*logins, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, fmt.Errorf("generate key: %w", err)
	}
	l := &logins{spec: spec, timeout: timeout, key: key, secrets: map[string]string{}}
	if spec.TLS {
		l.tls = cmp.Or(conf, &tls.Config{}).Clone()
		l.tls.CurvePreferences = []tls.CurveID{tls.X25519, tls.CurveP256} // embedded libraries offer no ML-KEM
	}
	return l, nil
}

const (
	registrationsAtOnce = 4
	// passwordsPerRequest keeps a request short, although the node hashes each password.
	passwordsPerRequest = 10
	certificateLife     = 365 * 24 * time.Hour
)

func (l *logins) register(ctx context.Context, cluster *clusterAPI, clients []string) error {
	size := v1.RegistrationsMax
	if l.spec.Login == fleetfile.Password {
		size = passwordsPerRequest
	}
	batches := slices.Collect(slices.Chunk(clients, size))
	return inParallel(ctx, len(batches), registrationsAtOnce, func(ctx context.Context, i int) error {
		cluster.progress("registering: %d of %d clients", i*size, len(clients))
		pending := make([]v1.Registration, len(batches[i]))
		for k, id := range batches[i] {
			var err error
			if pending[k], err = l.newCredential(id); err != nil {
				return err
			}
		}
		return cluster.do(ctx, "register devices", func(ctx context.Context, api *client.Client) error {
			return submitRegistrations(ctx, api, pending)
		})
	})
}

// newCredential chooses the secret here, so that repeating a registration adds no second credential.
func (l *logins) newCredential(id string) (v1.Registration, error) {
	r := v1.Registration{Device: id, Note: owner(l.spec.Name).note()}
	var secret string
	switch l.spec.Login {
	case fleetfile.Token:
		secret = credentials.NewToken()
		r.Password = secret // the cluster recognizes a token by its form
	case fleetfile.Password:
		secret = rand.Text()
		r.Password = secret
	case fleetfile.Certificate:
		template := &x509.Certificate{
			Subject:     pkix.Name{CommonName: id},
			NotBefore:   time.Now().Add(-time.Hour),
			NotAfter:    time.Now().Add(certificateLife),
			ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
		}
		der, err := x509.CreateCertificate(rand.Reader, template, template, &l.key.PublicKey, l.key)
		if err != nil {
			return r, fmt.Errorf("create certificate for %s: %w", id, err)
		}
		secret = string(der)
		r.Fingerprint = credentials.OfCertificate(der).Digest.String()
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.secrets[id] = secret
	return r, nil
}

func submitRegistrations(ctx context.Context, api *client.Client, list []v1.Registration) error {
	results, err := api.Register(ctx, list)
	for _, r := range results {
		switch {
		case r.Invalid:
			return fmt.Errorf("%w: register %s: %s; sluice bench load remove deletes earlier runs", errPermanent, r.Device, r.Error)
		case r.Error != "":
			return fmt.Errorf("device %s: %s", r.Device, r.Error)
		}
	}
	return err
}

// dial connects a client with its credential, if it has one.
func (l *logins) dial(ctx context.Context, addr string, g greeting) (*link, error) {
	g.timeout = l.timeout
	if l.tls != nil {
		g.tls = l.tls.Clone()
		g.tls.ServerName, _, _ = net.SplitHostPort(addr) // validated with the flags
	}
	switch secret := l.secrets[g.options.ClientID]; {
	case secret == "":
	case l.spec.Login == fleetfile.Certificate:
		g.tls.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			return &tls.Certificate{Certificate: [][]byte{[]byte(secret)}, PrivateKey: l.key}, nil
		}
	default:
		g.options.Username = g.options.ClientID
		g.options.Password = secret
	}
	return dialLink(ctx, addr, g)
}
