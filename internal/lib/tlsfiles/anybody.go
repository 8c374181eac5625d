package tlsfiles

import (
	"crypto/tls"
	"crypto/x509"
)

// Anybody makes a configuration of one that Config has made. While on says so, every client is asked for a
// certificate, and whoever signed it may have: who needs to know asks for the fingerprint.
func Anybody(conf *tls.Config, on func() bool) *tls.Config {
	return &tls.Config{MinVersion: conf.MinVersion, GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		c, err := conf.GetConfigForClient(hello)
		if err != nil || !on() {
			return c, err
		}
		c = c.Clone()
		if c.ClientCAs = nil; c.ClientAuth == tls.RequireAndVerifyClientCert {
			c.ClientAuth = tls.RequireAnyClientCert
		} else {
			c.ClientAuth = tls.RequestClientCert
		}
		return c, nil
	}}
}

// Authorities are those that sign client certificates, in a configuration that Config has made; nil while it asks for
// none.
func Authorities(conf *tls.Config) func() *x509.CertPool {
	return func() *x509.CertPool {
		if c, err := conf.GetConfigForClient(nil); err == nil {
			return c.ClientCAs
		}
		return nil
	}
}
