package node

import (
	"context"
	"fmt"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"

	"github.com/sluice-iot/sluice/broker"
	"github.com/sluice-iot/sluice/internal/features/identity/devices"
	"github.com/sluice-iot/sluice/shard/device/filter"
)

// foreignKey marks the context of a request that is neither local nor for a name in http.allowed_hosts.
type foreignKey struct{}

func isForeign(ctx context.Context) bool { return ctx.Value(foreignKey{}) != nil }

func requestHost(r *http.Request) string {
	return strings.ToLower((&url.URL{Host: r.Host}).Hostname())
}

// proxyHeaders reveal a reverse proxy, which may replace the host name with a local one.
var proxyHeaders = []string{"Forwarded", "X-Forwarded-For", "X-Forwarded-Host", "X-Real-Ip"}

// isLocal reports whether a request to a loopback listener is from a program or page of this machine.
func isLocal(r *http.Request) bool {
	if slices.ContainsFunc(proxyHeaders, func(name string) bool { return r.Header.Get(name) != "" }) {
		return false
	}
	host := strings.TrimSuffix(requestHost(r), ".")
	return strings.HasSuffix(host, ".localhost") || host == "" || hostAddr(host).IsLoopback()
}

func (c *HTTPConfig) listsHost(r *http.Request) bool {
	return slices.ContainsFunc(c.AllowedHosts, func(pattern string) bool { return filter.Like(strings.ToLower(pattern), requestHost(r)) })
}

// hostError applies http.allowed_hosts.
func (c *HTTPConfig) hostError(r *http.Request) error {
	host := requestHost(r)
	if _, err := netip.ParseAddr(host); err == nil || host == "" || len(c.AllowedHosts) == 0 || c.listsHost(r) {
		return nil
	}
	return fmt.Errorf("unknown host name %.200q: add it to http.allowed_hosts (SLUICE_HTTP_ALLOWED_HOSTS)", host)
}

// checkHost refuses the requests of a web page whose name has been made to resolve to this node. Such a page has no credentials, but
// could invent some, so http.allowed_hosts applies to all requests. Without that list, they are marked as foreign.
func (c *HTTPConfig) checkHost(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if err := c.hostError(r); err != nil {
			http.Error(w, err.Error(), http.StatusMisdirectedRequest)
			return
		}
		if !isLocal(r) && !c.listsHost(r) {
			r = r.WithContext(context.WithValue(r.Context(), foreignKey{}, true))
		}
		next.ServeHTTP(w, r)
	})
}

// checkWebSocketHosts protects the listener without TLS. On the others, a page with a foreign name rejects the certificate.
func (n *node) checkWebSocketHosts(cfg *broker.Config) {
	for i := range cfg.Endpoints {
		if e := &cfg.Endpoints[i]; e.WebSocket != nil && e.TLS == nil {
			checked := *e.WebSocket
			checked.CheckHost = func(r *http.Request) error {
				return n.cfg.webSocketHostError(r, n.login.Mode(), loginsChosen(n.meta.State()))
			}
			e.WebSocket = &checked
		}
	}
}

// webSocketHostError takes the mode of device logins, and whether an administrator has set it.
func (c *Config) webSocketHostError(r *http.Request, mode devices.Mode, chosen bool) error {
	switch {
	case mode != devices.Off:
		return nil
	case chosen || c.opensDevices() || isLocal(r) || c.HTTP.listsHost(r):
		return c.HTTP.hostError(r)
	}
	return fmt.Errorf("only local clients may connect without credentials, and this request is for %.200q or from a proxy: "+
		"see sluice device logins, or add the name to http.allowed_hosts", requestHost(r))
}
