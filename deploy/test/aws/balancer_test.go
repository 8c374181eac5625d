//go:build deploy && linux

package aws

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net"
	"net/http"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/pires/go-proxyproto"
)

// balancer passes TCP through to healthy targets, as listeners and target groups say. Unlike AWS's it uses no target
// while none is healthy, so that a wrong health check fails the drill.
type balancer struct {
	t    *testing.T
	edge string

	mu     sync.Mutex
	groups map[string]*targetGroup // by ARN
}

type targetGroup struct {
	port, checkPort, checkPath string
	proxy                      bool
	healthy                    map[string]bool // by address, of all targets
}

func newBalancer(t *testing.T, edge string) *balancer {
	return &balancer{t: t, edge: edge, groups: map[string]*targetGroup{}}
}

func (b *balancer) carryOut(q call) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	g := b.groups[q.Get("TargetGroupArn")]
	switch q.Get("Action") {
	case "CreateTargetGroup":
		if q.Get("Protocol") != "TCP" || q.Get("HealthCheckProtocol") != "HTTPS" {
			return fmt.Errorf("want TCP with checks over HTTPS, got %v", q.Values)
		}
		b.groups[q.field("TargetGroupArn")] = &targetGroup{port: q.Get("Port"), checkPort: q.Get("HealthCheckPort"), checkPath: q.Get("HealthCheckPath"), healthy: map[string]bool{}}
	case "ModifyTargetGroupAttributes":
		for name, values := range q.Values {
			if values[0] == "proxy_protocol_v2.enabled" {
				g.proxy = q.Get(name[:len(name)-len("Key")]+"Value") == "true"
			}
		}
	case "RegisterTargets":
		g.healthy[q.Get("Targets.member.1.Id")] = false
		go b.watch(g, q.Get("Targets.member.1.Id"))
	case "DeregisterTargets":
		delete(g.healthy, q.Get("Targets.member.1.Id"))
	case "CreateListener":
		if q.Get("Protocol") != "TCP" {
			return fmt.Errorf("a listener for %s does not pass TLS through", q.Get("Protocol"))
		}
		l, err := net.Listen("tcp", net.JoinHostPort(b.edge, q.Get("Port")))
		if err != nil {
			return err
		}
		b.t.Cleanup(func() { l.Close() })
		go b.accept(l, b.groups[cmp.Or(q.Get("DefaultActions.member.1.TargetGroupArn"), q.Get("DefaultActions.member.1.ForwardConfig.TargetGroups.member.1.TargetGroupArn"))])
	}
	return nil
}

func (b *balancer) dial(g *targetGroup, addr string, header *proxyproto.Header) (net.Conn, error) {
	conn, err := net.DialTimeout("tcp", addr, 2*time.Second)
	b.mu.Lock()
	proxy := g.proxy
	b.mu.Unlock()
	if err == nil && proxy {
		_, err = header.WriteTo(conn)
	}
	return conn, err
}

// watch checks a target as AWS does: with a PROXY header that names no client, and without a look at the certificate.
func (b *balancer) watch(g *targetGroup, target string) {
	checker := http.Client{Timeout: 4 * time.Second, Transport: &http.Transport{
		DisableKeepAlives: true, TLSClientConfig: &tls.Config{InsecureSkipVerify: true, MaxVersion: tls.VersionTLS12},
		DialContext: func(_ context.Context, _, addr string) (net.Conn, error) {
			return b.dial(g, addr, &proxyproto.Header{Version: 2, Command: proxyproto.LOCAL})
		},
	}}
	for registered := true; registered && b.t.Context().Err() == nil; time.Sleep(2 * time.Second) {
		res, err := checker.Get("https://" + net.JoinHostPort(target, g.checkPort) + g.checkPath)
		if err == nil {
			res.Body.Close()
		}
		b.mu.Lock()
		if _, registered = g.healthy[target]; registered {
			g.healthy[target] = err == nil && res.StatusCode == http.StatusOK
		}
		b.mu.Unlock()
	}
}

func (b *balancer) accept(l net.Listener, g *targetGroup) {
	for {
		client, err := l.Accept()
		if err != nil {
			return
		}
		go b.pass(client, g)
	}
}

func (b *balancer) pass(client net.Conn, g *targetGroup) {
	defer client.Close()
	b.mu.Lock()
	targets := slices.DeleteFunc(slices.Collect(maps.Keys(g.healthy)), func(target string) bool { return !g.healthy[target] })
	b.mu.Unlock()
	if len(targets) == 0 {
		return
	}
	node, err := b.dial(g, net.JoinHostPort(targets[rand.N(len(targets))], g.port), proxyproto.HeaderProxyFromAddrs(2, client.RemoteAddr(), client.LocalAddr()))
	if err != nil {
		return
	}
	go func() { io.Copy(node, client); node.Close() }()
	io.Copy(client, node)
}
