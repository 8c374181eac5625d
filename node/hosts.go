package node

import (
	"fmt"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"

	"github.com/sluice-iot/sluice/device/filter"
)

// checkHost refuses the requests of a web page whose name has been made to resolve to this node. Such a page has no credentials, but
// could invent some, so the check applies to all requests.
func (c *HTTPConfig) checkHost(next http.Handler) http.Handler {
	if len(c.AllowedHosts) == 0 {
		return next
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		host := strings.ToLower((&url.URL{Host: r.Host}).Hostname())
		_, err := netip.ParseAddr(host)
		allows := func(pattern string) bool { return filter.Like(strings.ToLower(pattern), host) }
		if err != nil && host != "" && !slices.ContainsFunc(c.AllowedHosts, allows) {
			http.Error(w, fmt.Sprintf("unknown host name %.200q: add it to http.allowed_hosts (SLUICE_HTTP_ALLOWED_HOSTS)", host), http.StatusMisdirectedRequest)
			return
		}
		next.ServeHTTP(w, r)
	})
}
