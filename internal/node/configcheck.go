package node

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/cluster"
	"github.com/sluice-iot/sluice/internal/lib/tlsfiles"
)

// Check looks at what the configuration names on this machine: files, directories, addresses.
// A node would not start with what err holds, or be of no use to somebody; warnings may be
// right. It changes nothing, and may be called while the node runs.
func (c *Config) Check(ctx context.Context, now time.Time) (warnings []string, err error) {
	var errs []error
	problem := func(key, format string, args ...any) {
		errs = append(errs, fmt.Errorf("%s: %s", key, fmt.Sprintf(format, args...)))
	}
	warn := func(key, format string, args ...any) {
		warnings = append(warnings, fmt.Sprintf("%s: %s", key, fmt.Sprintf(format, args...)))
	}
	if err := cluster.CheckDataDir(c.Node.Data, c.Node.ID, c.Node.Zone); err != nil {
		problem("node.data", "%v", err)
	}
	if err := c.checkOpenByDefault(); err != nil {
		errs = append(errs, err) // names the settings
	}
	if _, err := c.WAL.Encryption.Keys(); err != nil {
		errs = append(errs, err) // names the setting
	}
	if path := c.Alerts.Webhook.DeadLetters; path != "" {
		if st, err := os.Stat(filepath.Dir(path)); err != nil || !st.IsDir() {
			problem("alerts.webhook.dead_letters", "%s is not a directory: create it, or choose another file", filepath.Dir(path))
		}
	}
	for _, f := range c.tlsFiles() {
		found := f.Check(now, f.use)
		for _, p := range found {
			problem(f.setting(p.Setting), "%s", p.Text)
		}
		if e, err := f.Expiry(); err == nil && len(found) == 0 && e.Warning(now) != "" {
			warn(f.key, "%s", e.Warning(now))
		}
	}
	c.checkAddresses(ctx, problem, warn)
	return warnings, errors.Join(errs...)
}

// tlsSetting is a key with certificates.
type tlsSetting struct {
	key string
	tlsfiles.Files
	use tlsfiles.Use
}

// setting is the key of one of the files.
func (t *tlsSetting) setting(file string) string {
	if file == "client_ca" && t.use.Client {
		file = "ca"
	}
	return t.key + "." + file
}

// tlsFiles are the certificates that are in use.
func (c *Config) tlsFiles() (out []tlsSetting) {
	if t := c.Cluster.TLS; t.Cert != "" {
		out = append(out, tlsSetting{"cluster.tls", t.files(), tlsfiles.Use{Client: true, Hosts: []string{string(c.Node.ID)}}})
	}
	if c.MQTT.encrypted() || c.Shared.Listen+c.CoAP.DTLSListen != "" && c.MQTT.TLS.Cert != "" {
		use := tlsfiles.Use{}
		if c.MQTT.advertisesTLS() {
			use.Hosts = hostsOf(c.MQTT.Advertise)
		}
		out = append(out, tlsSetting{"mqtt.tls", c.MQTT.TLS.files(), use})
	}
	if t := c.HTTP.TLS; t.Cert != "" {
		out = append(out, tlsSetting{"http.tls", t.files(), tlsfiles.Use{Hosts: hostsOf(c.HTTP.Advertise)}})
	}
	return out
}

func hostsOf(addr string) []string {
	if host, _, err := net.SplitHostPort(addr); err == nil {
		return []string{host}
	}
	return nil
}

// advertisesTLS reports whether clients find TLS at the advertised address. Behind NAT that
// is known only when there is nothing else.
func (c *MQTTConfig) advertisesTLS() bool {
	if c.Listen == "" && c.WebSocket.Listen == "" {
		return true
	}
	_, port, _ := net.SplitHostPort(c.Advertise)
	return port != "" && slices.ContainsFunc([]string{c.TLS.Listen, c.WebSocket.TLSListen}, func(l string) bool { return strings.HasSuffix(l, ":"+port) })
}

// resolveMax bounds the wait for a name server that is away.
const resolveMax = 5 * time.Second

// checkAddresses looks whether this machine has the addresses that the node is to listen on,
// and whether others reach it there.
func (c *Config) checkAddresses(ctx context.Context, problem, warn problems) {
	ctx, cancel := context.WithTimeout(ctx, resolveMax)
	defer cancel()
	for _, l := range c.listeners() {
		host, _, _ := net.SplitHostPort(l.addr)
		// Port 0: the node itself may be running.
		probe, err := (&net.ListenConfig{}).Listen(ctx, "tcp", net.JoinHostPort(host, "0"))
		if err != nil {
			problem(l.key, "this machine cannot listen on %s (%v): use one of its addresses, or 0.0.0.0 with an advertise address", host, errors.Unwrap(err))
			continue
		}
		_ = probe.Close()
	}
	elsewhere := "" // a seed on another machine
	for _, seed := range c.Cluster.Seeds {
		host, _, err := net.SplitHostPort(seed)
		if err != nil {
			problem("cluster.seeds", "%q is not host:port: use the cluster.gossip address of a node", seed)
			continue
		}
		if ips, err := net.DefaultResolver.LookupIPAddr(ctx, host); err != nil {
			warn("cluster.seeds", "%s cannot be resolved now (%v): the node will keep retrying", host, err)
		} else if !slices.ContainsFunc(ips, func(a net.IPAddr) bool { return a.IP.IsLoopback() }) {
			elsewhere = seed
		}
	}
	if elsewhere == "" {
		return
	}
	for _, a := range []listener{{"cluster.listen", c.Cluster.reachedAt()}, {"cluster.gossip", c.Cluster.gossipReachedAt()}} {
		host, _, _ := net.SplitHostPort(a.addr)
		ips, err := net.DefaultResolver.LookupIPAddr(ctx, host)
		if err == nil && len(ips) > 0 && ips[0].IP.IsLoopback() {
			problem(a.key, "%s resolves to %v on this machine, which the node at %s cannot reach: use a routable address (/etc/hosts often maps a machine's own name to loopback)", host, ips[0].IP, elsewhere)
		}
	}
}
