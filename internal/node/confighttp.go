package node

import (
	"time"

	"github.com/sluice-iot/sluice/internal/lib/tlsfiles"
)

// HTTPConfig is the API's listener.
type HTTPConfig struct {
	// Listen address.
	Listen string `yaml:"listen"`
	// Address reported to clients. Required with `0.0.0.0` or NAT.
	Advertise string `yaml:"advertise" zero:"http.listen"`
	// Host names that requests may use, such as `localhost` or `*.example.net`. IP addresses are always allowed.
	// This keeps web pages from reaching an open node by DNS rebinding. While device logins are off, it also covers `mqtt.websocket.listen`.
	AllowedHosts []string `yaml:"allowed_hosts" zero:"any"`
	// Time that a client may take for the TLS handshake, and again for the header of a request.
	HeaderTimeout time.Duration `yaml:"header_timeout" range:"1s to 10m"`
	// HTTPS, which replaces plain HTTP.
	TLS HTTPTLSConfig `yaml:"tls"`
	// Authentication and role-based access control (RBAC).
	Auth HTTPAuthConfig `yaml:"auth"`
}

// HTTPTLSConfig makes the API speak HTTPS. The files are read again when they change.
type HTTPTLSConfig struct {
	// Use the node's certificate from the cluster CA, unless `cert` is set.
	Enabled bool `yaml:"enabled"`
	// PEM certificate file.
	Cert string `yaml:"cert" zero:"HTTP"`
	// PEM private key file.
	Key string `yaml:"key" zero:"HTTP"`
	// PEM file of the CAs that sign client certificates.
	ClientCA string `yaml:"client_ca" zero:"none"`
	// mTLS mode: `none`, `optional` or `required`. It also applies to Prometheus and health checks.
	ClientAuth tlsfiles.ClientAuth `yaml:"client_auth"`
}

func (c *HTTPTLSConfig) files() tlsfiles.Files {
	return tlsfiles.Files{Cert: c.Cert, Key: c.Key, ClientCA: c.ClientCA, ClientAuth: c.ClientAuth}
}

func (c *HTTPConfig) validate(problem problems) {
	validateListen("http.listen", c.Listen, problem)
	validateReachable("http.advertise", c.Advertise, "clients can reach", problem)
	if t := c.TLS; t.Enabled && t.Cert == "" && t.Key == "" {
		problem("http.tls", "is enabled, but this node has no certificate: set cert and key to PEM files, or see sluice cert --help")
	} else if (t.Cert == "") != (t.Key == "") || t.Cert == "" && t.ClientAuth != tlsfiles.ClientAuthNone && t.ClientAuth != "" {
		problem("http.tls", "has no certificate: set cert and key to PEM files, or remove the section")
	}
	if c.TLS.ClientCA != "" && !asksForCertificates(c.TLS.ClientAuth) {
		problem("http.tls.client_ca", "has no effect: set http.tls.client_auth to required or optional, or remove the CA")
	}
	c.validateAuth(problem)
	validateClientAuth("http.tls", c.TLS.ClientAuth, c.TLS.ClientCA, problem)
}
