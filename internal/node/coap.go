package node

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"

	"github.com/sluice-iot/sluice/broker"
	"github.com/sluice-iot/sluice/internal/features/coap"
	"github.com/sluice-iot/sluice/internal/features/commands"
	"github.com/sluice-iot/sluice/internal/features/identity/devices"
	"github.com/sluice-iot/sluice/internal/lib/tlsfiles"
)

// CoAPConfig configures the CoAP listeners.
type CoAPConfig struct {
	// UDP address for unencrypted CoAP, usually with port 5683.
	Listen string `yaml:"listen" zero:"off"`
	// UDP address for CoAP over DTLS, usually with port 5684. Certificates require `mqtt.tls.cert`; pre-shared keys do not.
	DTLSListen string `yaml:"dtls_listen" zero:"off"`
	// Maximum number of DTLS sessions. The least recently used one is dropped first.
	SessionsMax int `yaml:"sessions_max" zero:"32,768 per GiB of memory"`
}

// coapMemoryShare gives DTLS sessions an eighth of the memory.
const coapMemoryShare = 8

func (c *CoAPConfig) validate(problem problems) {
	for _, l := range c.listeners() {
		validateListen(l.key, l.addr, problem)
	}
	if c.Listen != "" && c.Listen == c.DTLSListen {
		problem("coap.dtls_listen", "is the same as coap.listen: use another port")
	}
	if c.SessionsMax < 0 {
		problem("coap.sessions_max", "must not be negative")
	}
}

func (c *CoAPConfig) listeners() (out []listener) {
	for _, l := range []listener{{"coap.listen", c.Listen}, {"coap.dtls_listen", c.DTLSListen}} {
		if l.addr != "" {
			out = append(out, l)
		}
	}
	return out
}

func (n *node) serveCoAP(context.Context) (func() error, error) {
	c := &n.cfg.CoAP
	sessions := int(cmp.Or(n.cfg.Node.resources().MemoryBytes, 1<<30) / coapMemoryShare / coap.SessionBytes)
	cfg := coap.Config{PayloadBytesMax: n.cfg.MQTT.PayloadKiBMax << 10, SessionsMax: cmp.Or(c.SessionsMax, sessions), Route: n.mapper.Route}
	cfg.BufferBytesMax = n.cfg.Node.resources().MemoryBytes / 8
	if files := n.coapTLS; files != nil {
		cfg.Certificate = func() (*tls.Certificate, error) {
			current, err := files.GetConfigForClient(nil)
			if err != nil {
				return nil, err
			}
			return &current.Certificates[0], nil
		}
	}
	server := coap.New(n.logger, n.registry, cfg, coapBackend{n.login, n.commands, n})
	for _, l := range c.listeners() {
		if _, err := server.Listen(l.addr, l.addr == c.DTLSListen); err != nil {
			return server.Close, inUse(l.key, err)
		}
	}
	return server.Close, nil
}

// loadCoAPCertificate must run before any client connects, because it sets the trusted CAs.
func (n *node) loadCoAPCertificate() (err error) {
	if n.cfg.CoAP.DTLSListen == "" || n.cfg.MQTT.TLS.Cert == "" {
		return nil
	}
	if n.coapTLS, err = n.cfg.MQTT.TLS.files().Config(n.logger); err != nil {
		return fmt.Errorf("mqtt.tls: %w", err)
	}
	n.login.Trust(tlsfiles.Authorities(n.coapTLS))
	return nil
}

// coapBackend implements coap.Backend.
type coapBackend struct {
	*devices.Login
	*commands.Service
	node *node
}

func (b coapBackend) LogIn(ctx context.Context, c broker.Credentials) (coap.Login, error) {
	login, err := b.node.broker.Load().LogIn(ctx, c)
	if err != nil {
		return nil, err
	}
	return login, nil
}
