package node

import (
	"strings"
	"time"

	"github.com/sluice-iot/sluice/broker"
	"github.com/sluice-iot/sluice/internal/tlsfiles"
)

// MQTTConfig is where clients reach the broker, and what they may ask of it.
type MQTTConfig struct {
	// Where devices connect, plain TCP; `0.0.0.0` is every interface. It may be empty while another listener is on.
	Listen string `yaml:"listen" zero:"off"`
	// The address that `status`, `import` and `simulate` give to clients. Needed when `listen` is
	// `0.0.0.0`, and behind NAT.
	Advertise string `yaml:"advertise" zero:"mqtt.listen"`
	// MQTT over TLS 1.2 and 1.3.
	TLS MQTTTLSConfig `yaml:"tls"`
	// Who vouches for devices, beside the credentials that the cluster has.
	Auth MQTTAuthConfig `yaml:"auth"`
	// MQTT over WebSocket, subprotocol `mqtt`.
	WebSocket WebSocketConfig `yaml:"websocket"`
	// Networks of load balancers, whose connections must begin with a PROXY protocol header. That holds
	// for every MQTT listener; version 1 or 2 names the client. From other addresses such a header is
	// malformed input.
	ProxyFrom []string `yaml:"proxy_from" zero:"none"`
	// What clients may send to this node per second.
	Limits LimitsConfig `yaml:"limits"`
	// What one client may have; the same on all nodes.
	Sessions SessionsConfig `yaml:"sessions"`
	// Largest payload of a publish. MQTT 5 clients get 0x97; what 3.1.1 clients send with QoS 1 or 2 is
	// acknowledged and kept in quarantine, up to 1 MiB of it.
	PayloadKiBMax int `yaml:"payload_kib_max" range:"1 to 4096"`
	// Longest keep-alive of an MQTT 5 client, in whole seconds. A client that asks for more, or for none,
	// is told this value (Server Keep Alive) and disconnected after one and a half times that. 3.1.1
	// clients cannot be told and keep their own.
	KeepAliveMax time.Duration `yaml:"keep_alive_max" range:"1s to 65535s" zero:"no limit"`
	// Idle time after which a client with a longer MQTT keep-alive gets a TCP probe. It keeps the connection
	// through load balancers and firewalls: those of AWS forget one after 350 s. A probe wakes the device's radio.
	TCPKeepAlive time.Duration `yaml:"tcp_keep_alive" range:"10s to 2h" zero:"none"`
	// How long a commit of telemetry should take when the node is overloaded. Excess telemetry waits in
	// the broker and its sockets, so commands and alarms pass it. The effective target is at least twice
	// the shortest commit. 100ms costs a saturated node about a seventh of its throughput and makes
	// commands two to four times as fast ([benchmarks](../benchmarks.md#commands-under-overload)). With
	// 0s only the bytes in flight are bounded.
	CommitTarget time.Duration `yaml:"commit_target" range:"5ms to 5s" zero:"none"`
}

// LimitsConfig bounds what clients of this node may ask per second.
type LimitsConfig struct {
	// CONNECTs accepted. The rate drops, down to a twentieth, while goroutines wait for a core (4 ms for a
	// tenth of them). Excess clients queue for up to 2 s, addresses taking turns, and are then answered
	// 0x89 (3.1.1: 3) with the time to wait.
	Connects float64 `yaml:"connects" range:"1 or more"`
	// Publishes of one identity (client id if clients have none), with bursts of 2 s. Alarms and commands
	// are counted separately, against the same rate. Beyond it, MQTT 5 gets 0x97 with the time to wait and
	// nothing is stored; a 3.1.1 connection is not read for that time.
	ClientPublishes float64 `yaml:"client_publishes" range:"0 or more" zero:"no limit"`
	// Publishes about one device, whoever sends them. Otherwise like `client_publishes`.
	DevicePublishes float64 `yaml:"device_publishes" range:"0 or more" zero:"no limit"`
}

// MQTTTLSConfig is the encrypted listener.
type MQTTTLSConfig struct {
	// host:port, `0.0.0.0:8883` for example.
	Listen string `yaml:"listen" zero:"off"`
	// PEM file of the certificate. It is checked every 5 s while clients connect, like the other files, so
	// a renewal needs no restart; unusable files leave the old ones in force.
	Cert string `yaml:"cert" zero:"none"`
	// PEM file of its key.
	Key string `yaml:"key" zero:"none"`
	// PEM file of the authorities that sign client certificates.
	ClientCA string `yaml:"client_ca" zero:"none"`
	// `none`, `optional` (a certificate is verified if the client shows one) or `required`.
	ClientAuth tlsfiles.ClientAuth `yaml:"client_auth"`
	// Which name of the certificate is the client's identity: `common_name`, `dns` or `uri` (the first one).
	Identity broker.CertificateName `yaml:"identity"`
	// Lets old devices in that know no key exchange but RSA, with AES and TLS 1.2. The certificate must
	// have an RSA key; who gets hold of it later can read what was recorded. Others keep forward secrecy.
	RSAKeyExchange bool `yaml:"rsa_key_exchange"`
}

// WebSocketConfig is MQTT for browsers.
type WebSocketConfig struct {
	// host:port, `0.0.0.0:8083` for example.
	Listen string `yaml:"listen" zero:"off"`
	// The same with TLS and the certificate of `mqtt.tls`.
	TLSListen string `yaml:"tls_listen" zero:"off"`
	// Path of the URL.
	Path string `yaml:"path"`
	// Web origins whose pages may connect; `*` is all.
	Origins []string `yaml:"origins" zero:"pages of the same host"`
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
	validateReachable("mqtt.advertise", c.Advertise, "clients reach", problem)
	if !any {
		problem("mqtt.listen", "is empty and so are the others: name a host:port for clients to reach")
	}
	if c.encrypted() && (c.TLS.Cert == "" || c.TLS.Key == "") {
		problem("mqtt.tls", "listens without a certificate: set cert and key to PEM files, or see sluice cert --help")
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
			problem(key+".client_ca", "is empty: name the PEM file of the authorities that sign client certificates")
		}
	default:
		problem(key+".client_auth", "%q: use none, optional or required", auth)
	}
}
