package node

import (
	"fmt"
	"net"
	"net/http"
	"sync"
	"sync/atomic"

	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/broker"
	"github.com/sluice-iot/sluice/internal/lib/tlsfiles"
)

// SharedConfig is one port for everything.
type SharedConfig struct {
	// Listen address; `0.0.0.0:443` [passes most firewalls](../guides/security/ports.md).
	Listen string `yaml:"listen" zero:"off"`
}

func (c *Config) validateShared(problem problems) {
	if c.Shared.Listen == "" {
		return
	}
	validateListen("shared.listen", c.Shared.Listen, problem)
	if c.MQTT.TLS.Cert == "" && c.HTTP.TLS.Cert == "" {
		problem("shared.listen", "has no certificate: set mqtt.tls.cert and mqtt.tls.key to PEM files")
	}
	host, _, _ := net.SplitHostPort(c.Shared.Listen)
	if !hostAddr(host).IsLoopback() && c.HTTP.Auth.Anonymous.May(rbac.Operator) {
		problem("shared.listen", "would let anyone who can reach it change the cluster: create a token (sluice token create NAME --role admin), then set http.auth.anonymous to none")
	}
}

// certificates are those of the shared port, for MQTT and for the API; what one of them has no files for, the other has.
func (c *Config) sharedFiles() (mqtt, web tlsfiles.Files) {
	mqtt, web = c.MQTT.TLS.files(), c.HTTP.TLS.files()
	if mqtt.Cert == "" {
		mqtt.Cert, mqtt.Key = web.Cert, web.Key
	}
	if web.Cert == "" {
		web.Cert, web.Key = mqtt.Cert, mqtt.Key
	}
	return mqtt, web
}

// sharedPort is a port for MQTT and HTTP. The broker accepts its connections, and hands those over on which HTTP is spoken.
type sharedPort struct {
	conns   chan net.Conn
	closed  chan struct{}
	once    sync.Once
	upgrade atomic.Pointer[upgrade]
}

// upgrade answers a request that is for MQTT over WebSocket.
type upgrade func(http.ResponseWriter, *http.Request) bool

// sharedWaiting bounds the connections that the API has no place for yet.
const sharedWaiting = 128

func newSharedPort() *sharedPort {
	return &sharedPort{conns: make(chan net.Conn, sharedWaiting), closed: make(chan struct{})}
}

// take is given connections on which HTTP is spoken.
func (p *sharedPort) take(nc net.Conn) {
	select {
	case p.conns <- nc:
	default:
		_ = nc.Close() // the API has as many connections as it may
	}
}

// Accept implements net.Listener.
func (p *sharedPort) Accept() (net.Conn, error) {
	select {
	case nc := <-p.conns:
		return nc, nil
	case <-p.closed:
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener.
func (p *sharedPort) Close() error {
	p.once.Do(func() { close(p.closed) })
	return nil
}

// Addr implements net.Listener.
func (p *sharedPort) Addr() net.Addr { return &net.TCPAddr{} }

// first answers what is not for the API. Who has to show a certificate on a port of one service has to do so here: which
// service a client wants, and so which authorities count, is known only if it has said so with ALPN.
func (p *sharedPort) first(c *Config) upgrade {
	return func(w http.ResponseWriter, r *http.Request) bool {
		named := r.TLS != nil && r.TLS.NegotiatedProtocol != ""
		switch mqtt := r.URL.Path == c.MQTT.WebSocket.Path; {
		case mqtt && named && c.MQTT.TLS.ClientAuth == tlsfiles.ClientAuthRequired:
			http.Error(w, "MQTT clients need a certificate on this port, but it is not requested from browsers: connect without ALPN, or use mqtt.websocket.tls_listen", http.StatusForbidden)
		case mqtt:
			if answer := p.upgrade.Load(); answer != nil {
				return (*answer)(w, r)
			}
			http.Error(w, "MQTT is temporarily unavailable: try again, or use another node", http.StatusServiceUnavailable)
		case !named && c.HTTP.TLS.ClientAuth == tlsfiles.ClientAuthRequired:
			http.Error(w, "the API needs a client certificate: offer http/1.1 or h2 via ALPN so that the server requests it", http.StatusForbidden)
		default:
			return false
		}
		return true
	}
}

// endpoint is the shared port as the broker sees it.
func (n *node) sharedEndpoint() (e broker.Endpoint, err error) {
	mqtt, web := n.cfg.sharedFiles()
	forMQTT, err := mqtt.Config(n.logger)
	if err != nil {
		return e, fmt.Errorf("shared.listen: %w", err)
	}
	forWeb, err := web.Config(n.logger)
	if err != nil {
		return e, fmt.Errorf("shared.listen: %w", err)
	}
	n.login.Trust(tlsfiles.Authorities(forMQTT))
	devices := forWeb // that speak HTTP and may have a certificate, which browsers are not asked for
	if web.ClientAuth == tlsfiles.ClientAuthNone || web.ClientAuth == "" {
		devices = tlsfiles.Anybody(forWeb, n.asksClients)
	}
	e = broker.Endpoint{Listen: n.cfg.Shared.Listen, HTTP: n.shared.take, WebSocket: n.cfg.MQTT.webSocket(), TLS: n.tickets.Config(n.presentRoot(tlsfiles.Shared(
		tlsfiles.Service{Protocols: mqttProtocols, Config: tlsfiles.Anybody(forMQTT, func() bool { return n.sites.Any() || n.asksClients() })},
		tlsfiles.Service{Protocols: []string{"x-amzn-http-ca"}, Config: devices},
		tlsfiles.Service{Protocols: httpProtocols, Config: forWeb},
	)))}
	e.ProxyFrom, err = n.cfg.MQTT.proxies()
	return e, err
}
