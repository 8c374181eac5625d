package node

import (
	"strings"
	"time"

	"github.com/sluice-iot/sluice/broker"
	"github.com/sluice-iot/sluice/internal/lib/tlsfiles"
)

// MQTTConfig is where clients reach the broker, and what they may ask of it.
type MQTTConfig struct {
	// Plain TCP listen address. It may be empty if another listener is enabled.
	Listen string `yaml:"listen" zero:"off"`
	// Address reported to clients. Required with `0.0.0.0` or NAT.
	Advertise string `yaml:"advertise" zero:"mqtt.listen"`
	// MQTT over TLS 1.2 and 1.3.
	TLS MQTTTLSConfig `yaml:"tls"`
	// External device authentication.
	Auth MQTTAuthConfig `yaml:"auth"`
	// MQTT over WebSocket, subprotocol `mqtt`.
	WebSocket WebSocketConfig `yaml:"websocket"`
	// Load balancer networks, which must send a PROXY protocol v1 or v2 header. Applies to all MQTT listeners. The header
	// is rejected from other addresses.
	ProxyFrom []string `yaml:"proxy_from" zero:"none"`
	// Maximum connected clients on this node. The [default](limits.md#connection-limit) is one per 32 KiB of memory, and at
	// least 50,000. The open file limit caps any value.
	ConnectionsMax int `yaml:"connections_max" range:"1 or more" zero:"automatic"`
	// Time that a client may take for TLS, the WebSocket upgrade and CONNECT together. Time spent waiting for the node does
	// not count. `sluice clients refusals` lists the timeouts.
	ConnectTimeout time.Duration `yaml:"connect_timeout" range:"1s to 10m"`
	// Rate limits per node.
	Limits LimitsConfig `yaml:"limits"`
	// Limits per session; use the same values on all nodes.
	Sessions SessionsConfig `yaml:"sessions"`
	// Maximum payload size. MQTT 5 clients receive 0x97. For 3.1.1, larger QoS 1 and 2 messages are acknowledged, and up
	// to 1 MiB is quarantined.
	PayloadKiBMax int `yaml:"payload_kib_max" range:"1 to 4096"`
	// Maximum MQTT 5 keep-alive, in whole seconds. Clients that request more, or none, receive it as Server Keep Alive
	// and time out after 1.5 times this value. It does not affect 3.1.1.
	KeepAliveMax time.Duration `yaml:"keep_alive_max" range:"1s to 65535s" zero:"no limit"`
	// Idle time before a TCP probe, for clients with a longer MQTT keep-alive. Probes keep connections open through load
	// balancers (350 s timeout on AWS), but wake the device's radio.
	TCPKeepAlive time.Duration `yaml:"tcp_keep_alive" range:"10s to 2h" zero:"none"`
	// Share of the time that a [busy connection](../guides/busy-clients.md#quiet-clients-go-first) gets while it slows down quiet
	// clients. With 1, it is never held back. Use the same value on all nodes.
	BusyShare float64 `yaml:"busy_share" range:"0.1 to 1"`
	// Target commit latency under overload. Excess telemetry waits in the broker so that commands and alarms overtake it,
	// at [some cost in throughput](../../broker/pubsub/DESIGN.md#commands-under-overload). The effective target is at least twice the
	// fastest commit.
	CommitTarget time.Duration `yaml:"commit_target" range:"5ms to 5s" zero:"none"`
}

// LimitsConfig bounds what clients of this node may ask per second.
type LimitsConfig struct {
	// Connections accepted per second. A node that lacks CPU accepts them as fast as it completes them. Excess clients
	// queue fairly by address for up to 3 s, then receive 0x89 (3.1.1: 3).
	Connects float64 `yaml:"connects" range:"1 or more"`
	// Publishes per second per identity or anonymous client ID, with 2 s bursts. Alarms and commands have a separate,
	// equal allowance. MQTT 5 clients receive 0x97 with a retry delay; 3.1.1 connections are paused.
	ClientPublishes float64 `yaml:"client_publishes" range:"0 or more" zero:"no limit"`
	// Publishes per second per device, from any client. Enforced like `client_publishes`.
	DevicePublishes float64 `yaml:"device_publishes" range:"0 or more" zero:"no limit"`
}

// MQTTTLSConfig is the encrypted listener.
type MQTTTLSConfig struct {
	// Listen address, such as `0.0.0.0:8883`.
	Listen string `yaml:"listen" zero:"off"`
	// PEM certificate file. TLS files are checked for changes every 5 s while clients connect; invalid replacements are
	// ignored.
	Cert string `yaml:"cert" zero:"none"`
	// PEM private key file.
	Key string `yaml:"key" zero:"none"`
	// PEM file of the CAs that sign client certificates.
	ClientCA string `yaml:"client_ca" zero:"none"`
	// mTLS mode: `none`, `optional` (verify a certificate if presented) or `required`.
	ClientAuth tlsfiles.ClientAuth `yaml:"client_auth"`
	// Certificate field that identifies the client: `common_name`, or the first `dns` or `uri` name.
	Identity broker.CertificateName `yaml:"identity"`
	// Identify a client that presents a certificate by that alone, and ignore its user name and password. This is
	// Mosquitto's `use_identity_as_username`.
	IgnorePassword bool `yaml:"ignore_password"`
	// Allow RSA key exchange with AES and TLS 1.2, for legacy devices. Requires an RSA certificate. These connections
	// have no forward secrecy.
	RSAKeyExchange bool `yaml:"rsa_key_exchange"`
}

// WebSocketConfig is MQTT for browsers.
type WebSocketConfig struct {
	// Listen address, such as `0.0.0.0:8083`.
	Listen string `yaml:"listen" zero:"off"`
	// TLS listen address, using the `mqtt.tls` certificate.
	TLSListen string `yaml:"tls_listen" zero:"off"`
	// URL path.
	Path string `yaml:"path"`
	// Allowed web origins; `*` allows all.
	Origins []string `yaml:"origins" zero:"same host"`
}

// validate reports what is wrong without opening anything. Clients may have a shared port, too.
func (c *MQTTConfig) validate(shared string, problem problems) {
	any := shared != ""
	for _, a := range []struct{ key, addr string }{{"mqtt.listen", c.Listen}, {"mqtt.tls.listen", c.TLS.Listen},
		{"mqtt.websocket.listen", c.WebSocket.Listen}, {"mqtt.websocket.tls_listen", c.WebSocket.TLSListen}} {
		if a.addr == "" {
			continue
		}
		any = true
		validateListen(a.key, a.addr, problem)
	}
	validateReachable("mqtt.advertise", c.Advertise, "clients can reach", problem)
	if !any {
		problem("mqtt.listen", "is empty, and no other MQTT listener is set: specify a host:port for clients")
	}
	if c.encrypted() && (c.TLS.Cert == "" || c.TLS.Key == "") {
		problem("mqtt.tls", "has a listener but no certificate: set cert and key to PEM files, or see sluice cert --help")
	}
	validateClientAuth("mqtt.tls", c.TLS.ClientAuth, c.TLS.ClientCA, problem)
	c.Auth.validate(problem)
	switch c.TLS.Identity {
	case broker.NameCommon, broker.NameDNS, broker.NameURI, "":
	default:
		problem("mqtt.tls.identity", "%q: use common_name, dns or uri", c.TLS.Identity)
	}
	if p := c.WebSocket.Path; p != "" && !strings.HasPrefix(p, "/") {
		problem("mqtt.websocket.path", "%q must begin with /", p)
	}
	if c.Sessions.QueueMiBMax<<10 < c.PayloadKiBMax {
		problem("mqtt.sessions.queue_mib_max", "is %d, less than one payload of mqtt.payload_kib_max (%d)", c.Sessions.QueueMiBMax, c.PayloadKiBMax)
	}
	if c.KeepAliveMax%time.Second != 0 {
		problem("mqtt.keep_alive_max", "is %v: use whole seconds", c.KeepAliveMax)
	}
	if _, err := c.proxies(); err != nil {
		problem("mqtt.proxy_from", "%v", err)
	}
}

// validateClientAuth checks how a TLS listener, whose configuration is at key, wants to know
// its clients.
func validateClientAuth(key string, auth tlsfiles.ClientAuth, authorities string, problem problems) {
	switch auth {
	case tlsfiles.ClientAuthNone, "":
	case tlsfiles.ClientAuthOptional, tlsfiles.ClientAuthRequired:
		if authorities == "" {
			problem(key+".client_ca", "is empty: specify the PEM file of the CAs that sign client certificates")
		}
	default:
		problem(key+".client_auth", "%q: use none, optional or required", auth)
	}
}
