package node

import (
	"errors"
	"fmt"
	"log/slog"
	"net/netip"

	"github.com/sluice-iot/sluice/broker"
	"github.com/sluice-iot/sluice/internal/lib/tlsfiles"
)

func (c *MQTTTLSConfig) files() tlsfiles.Files {
	return tlsfiles.Files{Cert: c.Cert, Key: c.Key, ClientCA: c.ClientCA, ClientAuth: c.ClientAuth, RSAKeyExchange: c.RSAKeyExchange}
}

func (c *MQTTConfig) encrypted() bool { return c.TLS.Listen != "" || c.WebSocket.TLSListen != "" }

func (c *MQTTConfig) proxies() (out []netip.Prefix, err error) {
	for _, s := range c.ProxyFrom {
		p, perr := netip.ParsePrefix(s)
		if a, aerr := netip.ParseAddr(s); aerr == nil {
			p, perr = netip.PrefixFrom(a, a.BitLen()), nil
		}
		if perr != nil {
			err = errors.Join(err, fmt.Errorf("invalid network %q: use a CIDR such as 10.0.0.0/8, or an address", s))
			continue
		}
		out = append(out, p.Masked())
	}
	return out, err
}

func (c *MQTTConfig) webSocket() *broker.WebSocket {
	return &broker.WebSocket{Path: c.WebSocket.Path, Origins: c.WebSocket.Origins}
}

const packetHeadBytes = 512 << 10 // topic and properties beside the payload

// broker turns the configuration into that of the broker; certificates are loaded.
func (c *MQTTConfig) broker(logger *slog.Logger) (broker.Config, error) {
	payload := c.PayloadKiBMax << 10
	cfg := broker.Config{
		KeepAliveMax: c.KeepAliveMax, TCPKeepAlive: c.TCPKeepAlive, PayloadBytesMax: payload, PacketBytesMax: uint32(payload + packetHeadBytes),
		SessionExpiryMax: c.Sessions.ExpiryMax, SubscriptionsMax: c.Sessions.SubscriptionsMax, QueueMax: c.Sessions.QueueMessagesMax, QueueBytesMax: c.Sessions.QueueMiBMax << 20,
		QueueOverflowBytes: c.Sessions.QueueOverflowMiB << 20,
		Limits:             broker.Limits{Connects: c.Limits.Connects, Identity: c.Limits.ClientPublishes, Device: c.Limits.DevicePublishes},
	}
	proxies, err := c.proxies()
	if err != nil {
		return cfg, fmt.Errorf("mqtt.proxy_from: %w", err)
	}
	ws := c.webSocket()
	plain := []broker.Endpoint{{Listen: c.Listen}, {Listen: c.WebSocket.Listen, WebSocket: ws}}
	secure := []broker.Endpoint{{Listen: c.TLS.Listen}, {Listen: c.WebSocket.TLSListen, WebSocket: ws}}
	if c.encrypted() {
		conf, err := c.TLS.files().Config(logger)
		if err != nil {
			return cfg, fmt.Errorf("mqtt.tls: %w", err)
		}
		for i := range secure {
			secure[i].TLS = conf
		}
		cfg.Authenticator = broker.CertificateIdentity{Name: c.TLS.Identity}
	}
	for _, e := range append(plain, secure...) {
		if e.Listen != "" {
			e.ProxyFrom = proxies
			cfg.Endpoints = append(cfg.Endpoints, e)
		}
	}
	return cfg, nil
}

// limitConnections sets and logs the effective connection limit.
func (n *node) limitConnections(cfg *broker.Config) {
	resources, configured := n.cfg.Node.resources(), n.cfg.MQTT.ConnectionsMax
	if n.sys.listen != nil {
		resources.Files = 0 // simulated connections have no descriptors
	}
	limit := resources.Limit(configured)
	cfg.ConnectionsMax, cfg.SocketsMax = limit.Connections, limit.Sockets
	n.logger.Info("mqtt connection limit", "limit", limit.Connections, "source", limit.Source, "memory_bytes", resources.MemoryBytes, "files", resources.Files)
	if limit.Connections < configured {
		n.logger.Warn("mqtt.connections_max exceeds what the open file limit allows: raise LimitNOFILE or ulimit -n", "configured", configured, "limit", limit.Connections)
	}
}
