// Package tlsfiles makes TLS configurations of PEM files and follows the files when they are
// renewed, for every listener that has a certificate.
//
// It starts no goroutine: the files are looked at when somebody connects.
package tlsfiles

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/internal/lib/pemfile"
)

// ClientAuth is what an endpoint asks of its clients.
type ClientAuth string

// The kinds: no certificate, one that is verified if the client has one, one from everybody.
const (
	ClientAuthNone     ClientAuth = "none"
	ClientAuthOptional ClientAuth = "optional"
	ClientAuthRequired ClientAuth = "required"
)

// Files names the PEM files of a TLS endpoint. They are looked at again every few
// seconds while clients connect, so that a renewed certificate needs no restart; files
// that are unusable at that moment leave the old ones in force.
type Files struct {
	Cert, Key  string
	ClientCA   string // authorities of client certificates; required unless ClientAuth is none
	ClientAuth ClientAuth

	// RSAKeyExchange lets clients in that know no other key exchange. Who gets the key of the certificate
	// later can read what they have sent and received.
	RSAKeyExchange bool
}

// ReloadInterval bounds how long a renewed file is not seen, and how often
// connecting clients cost a look at the files.
const ReloadInterval = 5 * time.Second

// Config loads the files. The result follows later changes of them.
func (f Files) Config(logger *slog.Logger) (*tls.Config, error) {
	r, err := f.open(logger)
	if err != nil {
		return nil, err
	}
	return r.server(), nil
}

// Mutual loads the files for both ends of connections between equals: each shows its
// certificate and wants one of the same authorities. A client asks for its configuration
// whenever it connects, and so follows later changes of the files, too.
func (f Files) Mutual(logger *slog.Logger) (server *tls.Config, client func() *tls.Config, err error) {
	f.ClientAuth = ClientAuthRequired
	r, err := f.open(logger)
	if err != nil {
		return nil, nil, err
	}
	return r.server(), func() *tls.Config {
		c := r.current(time.Now())
		return &tls.Config{MinVersion: c.MinVersion, Certificates: c.Certificates, RootCAs: c.ClientCAs, Time: c.Time}
	}, nil
}

func (f Files) open(logger *slog.Logger) (*reloader, error) {
	r := &reloader{files: f, logger: logger, checked: time.Now()}
	var err error
	if r.stamp, err = r.stat(); err != nil {
		return nil, err
	}
	if r.config, err = f.load(logger); err != nil {
		return nil, err
	}
	return r, nil
}

func (f Files) load(logger *slog.Logger) (*tls.Config, error) {
	pair, err := tls.LoadX509KeyPair(f.Cert, f.Key)
	if err != nil {
		return nil, fmt.Errorf("load certificate %s with key %s: %w", f.Cert, f.Key, err)
	}
	warnOfUnusedBlocks(logger, f.Cert)
	// One ticket key per loaded configuration: a session does not outlive the
	// authorities that admitted it.
	cfg := &tls.Config{MinVersion: tls.VersionTLS12, Certificates: []tls.Certificate{pair}, Time: clock.Now}
	if f.RSAKeyExchange {
		cfg.CipherSuites = withRSAKeyExchange()
	}
	switch f.ClientAuth {
	case ClientAuthNone, "":
		return cfg, nil
	case ClientAuthOptional:
		cfg.ClientAuth = tls.VerifyClientCertIfGiven
	case ClientAuthRequired:
		cfg.ClientAuth = tls.RequireAndVerifyClientCert
	default:
		return nil, fmt.Errorf("client authentication %q: use %s, %s or %s", f.ClientAuth, ClientAuthNone, ClientAuthOptional, ClientAuthRequired)
	}
	if cfg.ClientCAs, err = authorities(logger, f.ClientCA); err != nil {
		return nil, err
	}
	return cfg, nil
}

// warnOfUnusedBlocks names the blocks that tls.LoadX509KeyPair has skipped, such as a damaged intermediate certificate.
func warnOfUnusedBlocks(logger *slog.Logger, path string) {
	text, _ := os.ReadFile(path) // it has just been loaded
	_, unused := pemfile.Certificates(text)
	for _, err := range unused {
		logger.Warn("a part of a certificate file is not used", "file", path, "err", err)
	}
}

// withRSAKeyExchange are the usual suites of TLS 1.2 and those with AES that have no other key exchange.
// Go prefers the usual ones.
func withRSAKeyExchange() (ids []uint16) {
	for _, s := range slices.Concat(tls.CipherSuites(), tls.InsecureCipherSuites()) {
		if !s.Insecure || strings.HasPrefix(s.Name, "TLS_RSA_WITH_AES_") {
			ids = append(ids, s.ID)
		}
	}
	return ids
}

// authorities only warns of unusable blocks, because the bundles of operating systems have some.
func authorities(logger *slog.Logger, path string) (*x509.CertPool, error) {
	pem, err := os.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("load CA certificates: %w", err)
	}
	pool, unused := pemfile.Pool(pem)
	for _, err := range unused {
		logger.Warn("a part of a CA file is not used", "file", path, "err", err)
	}
	if pool == nil {
		return nil, fmt.Errorf("load CA certificates: %s contains no PEM certificate", path)
	}
	return pool, nil
}

// Client loads what a client needs once: the authorities that it trusts, "" for those of the
// system, and its own certificate, if it has one.
func Client(ca, cert, key string) (cfg *tls.Config, err error) {
	cfg = &tls.Config{MinVersion: tls.VersionTLS12}
	if ca != "" {
		if cfg.RootCAs, err = authorities(slog.Default(), ca); err != nil {
			return nil, err
		}
	}
	if cert+key != "" {
		pair, err := tls.LoadX509KeyPair(cert, key)
		if err != nil {
			return nil, fmt.Errorf("load certificate %q with key %q: %w", cert, key, err)
		}
		cfg.Certificates = []tls.Certificate{pair}
	}
	return cfg, nil
}

type reloader struct {
	files  Files
	logger *slog.Logger

	mu      sync.Mutex
	config  *tls.Config
	stamp   [3]fileStamp
	checked time.Time
}

type fileStamp struct {
	modified time.Time
	size     int64
}

func (r *reloader) server() *tls.Config {
	return &tls.Config{MinVersion: tls.VersionTLS12, GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) {
		return r.current(time.Now()), nil
	}}
}

// stat reads what tells a new version of the files from the old one.
func (r *reloader) stat() (stamp [3]fileStamp, err error) {
	for i, path := range []string{r.files.Cert, r.files.Key, r.files.ClientCA} {
		if path == "" {
			continue
		}
		st, err := os.Stat(path)
		if err != nil {
			return stamp, fmt.Errorf("load TLS files: %w", err)
		}
		stamp[i] = fileStamp{st.ModTime(), st.Size()}
	}
	return stamp, nil
}

func (r *reloader) current(now time.Time) *tls.Config {
	r.mu.Lock()
	defer r.mu.Unlock()
	if now.Sub(r.checked) < ReloadInterval {
		return r.config
	}
	r.checked = now
	stamp, err := r.stat()
	if err == nil && stamp == r.stamp {
		return r.config
	}
	var fresh *tls.Config
	if err == nil {
		fresh, err = r.files.load(r.logger)
	}
	if err != nil {
		r.logger.Error("changed TLS files are invalid, keeping the previous ones", "err", err)
		return r.config
	}
	r.config, r.stamp = fresh, stamp
	r.logger.Info("TLS files reloaded", "cert", r.files.Cert)
	return r.config
}
