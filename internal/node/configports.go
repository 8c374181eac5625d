package node

import (
	"net"
	"net/netip"
	"strconv"
)

// listener is an address that the node listens on, by its key.
type listener struct{ key, addr string }

// listeners are those that are on.
func (c *Config) listeners() (out []listener) {
	for _, l := range []listener{{"cluster.listen", c.Cluster.Listen}, {"cluster.gossip", c.Cluster.Gossip},
		{"mqtt.listen", c.MQTT.Listen}, {"mqtt.tls.listen", c.MQTT.TLS.Listen}, {"mqtt.websocket.listen", c.MQTT.WebSocket.Listen},
		{"mqtt.websocket.tls_listen", c.MQTT.WebSocket.TLSListen}, {"http.listen", c.HTTP.Listen}, {"shared.listen", c.Shared.Listen}, {"debug.listen", c.Debug.Listen}} {
		if l.addr != "" {
			out = append(out, l)
		}
	}
	return out
}

// validatePorts finds listeners that take each other's port. What is not host:port is told by
// those that the keys belong to.
func (c *Config) validatePorts(problem problems) {
	type place struct {
		listener
		host string
		port int
	}
	var taken []place
	for _, l := range c.listeners() {
		host, port, err := net.SplitHostPort(l.addr)
		if err != nil {
			continue
		}
		n, err := net.LookupPort("tcp", port)
		if err != nil {
			problem(l.key, "%q has no port: use 1 to 65535", l.addr)
			continue
		}
		for _, t := range taken {
			if t.port == n && n != 0 && overlap(t.host, host) {
				problem(l.key, "%s uses the same port as %s (%s): use another port, for example %s", l.addr, t.key, t.addr, net.JoinHostPort(host, strconv.Itoa(n%65535+1)))
				break
			}
		}
		taken = append(taken, place{l, host, n})
	}
}

// overlap reports whether one port cannot be listened on at both hosts. Names are equal or
// taken to be different machines' addresses; localhost is loopback.
func overlap(a, b string) bool {
	x, y := hostAddr(a), hostAddr(b)
	switch {
	case !x.IsValid() || !y.IsValid():
		return a == b || x.IsValid() && x.IsUnspecified() || y.IsValid() && y.IsUnspecified()
	case x.IsUnspecified() && x.Is6() || y.IsUnspecified() && y.Is6(): // IPv4, too
		return true
	case x.IsUnspecified() || y.IsUnspecified():
		return x.Is4() == y.Is4()
	}
	return x == y
}

func hostAddr(host string) netip.Addr {
	switch host {
	case "":
		return netip.IPv6Unspecified()
	case "localhost":
		return netip.AddrFrom4([4]byte{127, 0, 0, 1})
	}
	a, _ := netip.ParseAddr(host)
	return a.Unmap()
}
