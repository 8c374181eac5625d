package node

import (
	"errors"
	"fmt"
	"log/slog"
	"net"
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
		HandshakeTimeout:   c.ConnectTimeout,
		BusyShare:          c.BusyShare,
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
	cfg.HalfOpenMax = resources.HalfOpen()
	n.logger.Info("mqtt connection limit", "limit", limit.Connections, "source", limit.Source, "memory_bytes", resources.MemoryBytes, "files", resources.Files,
		"half_open", cfg.HalfOpenMax)
	if limit.Connections < configured {
		n.logger.Warn("mqtt.connections_max exceeds what the open file limit allows: raise LimitNOFILE or ulimit -n", "configured", configured, "limit", limit.Connections)
	}
}

// mqttUnfinished lists a connection that was closed before its CONNECT.
func (n *node) mqttUnfinished(u broker.Unfinished) {
	if u.Displaced {
		n.login.Unfinished(u.Remote, "closed to make room while waiting for "+u.Stage, "if this is a device, add memory or nodes, or raise the open file limit")
		return
	}
	cause := fmt.Sprintf("timeout after %v while waiting for %s", n.cfg.MQTT.ConnectTimeout, u.Stage)
	n.login.Unfinished(u.Remote, cause, "if this is a slow device, raise mqtt.connect_timeout")
}

// httpUnfinished lists an HTTP connection that was closed before its first request.
func (n *node) httpUnfinished(remote net.Addr, displaced bool) {
	const stage = "the TLS handshake or the header of an HTTP request"
	if displaced {
		n.login.Unfinished(remote, "closed to make room while waiting for "+stage, "if this is a device, add nodes")
		return
	}
	cause := fmt.Sprintf("timeout after %v while waiting for %s", n.cfg.HTTP.HeaderTimeout, stage)
	n.login.Unfinished(remote, cause, "if this is a slow device, raise http.header_timeout")
}

// chargeToMemory fits the buffers of incoming publishes to the node. Each takes several times its payload until it is stored.
func chargeToMemory(cfg *broker.Config, memory int64) {
	cfg.InFlightBytesMax = min(64<<20, memory/32)
	cfg.WaitBytesTotal = min(64<<20, memory/16)
	cfg.PartialBytesMax = min(512<<20, memory/16)
}
