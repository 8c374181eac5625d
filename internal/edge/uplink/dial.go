package uplink

import (
	"bufio"
	"cmp"
	"context"
	"crypto/tls"
	"encoding/base64"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"time"

	"golang.org/x/time/rate"

	"github.com/sluice-iot/sluice/internal/edge/identity"
)

// dialer sends no TCP keep-alives. Go's default of one in 15 seconds would cost 600 KB a day.
var dialer = net.Dialer{KeepAlive: -1}

// Dial opens a TCP connection to address. proxy is a URL, "none", or empty for HTTPS_PROXY and NO_PROXY. The certificate
// of an HTTPS proxy must be valid at or after now, since the system clock may be unset.
func Dial(ctx context.Context, address, proxy string, now time.Time) (net.Conn, error) {
	via, err := proxyFor(address, proxy)
	if err != nil {
		return nil, err
	}
	if via == nil {
		return dialer.DialContext(ctx, "tcp", address)
	}
	conn, err := dialProxy(ctx, via, address, now)
	if err != nil {
		return nil, fmt.Errorf("proxy %s: %w", via.Host, err)
	}
	return conn, nil
}

func proxyFor(address, proxy string) (via *url.URL, err error) {
	if proxy == "" {
		proxy, err = EnvironmentProxy(address)
	}
	if proxy == "" || proxy == noProxy {
		return nil, err
	}
	return parseProxy(proxy)
}

// EnvironmentProxy returns the proxy that HTTPS_PROXY and NO_PROXY select for an address, or "".
func EnvironmentProxy(address string) (string, error) {
	via, err := http.ProxyFromEnvironment(&http.Request{URL: &url.URL{Scheme: "https", Host: address}})
	if via == nil {
		return "", err
	}
	return via.String(), nil
}

func dialProxy(ctx context.Context, via *url.URL, address string, now time.Time) (net.Conn, error) {
	raw, err := dialer.DialContext(ctx, "tcp", net.JoinHostPort(via.Hostname(), cmp.Or(via.Port(), via.Scheme)))
	if err != nil {
		return nil, err
	}
	defer context.AfterFunc(ctx, func() { raw.Close() })()
	conn := raw
	if via.Scheme == "https" {
		conn = tls.Client(raw, new(identity.Identity).TLS(via.Hostname(), now, false))
	}
	if err := tunnel(conn, via.User, address); err != nil {
		raw.Close()
		return nil, cmp.Or(ctx.Err(), err)
	}
	return conn, nil
}

const proxyResponseBytesMax = 64 << 10

func tunnel(conn net.Conn, user *url.Userinfo, address string) error {
	request := &http.Request{Method: http.MethodConnect, URL: &url.URL{Opaque: address}, Host: address, Header: http.Header{"User-Agent": {"sluice-edge"}}}
	if user != nil {
		password, _ := user.Password()
		request.Header.Set("Proxy-Authorization", "Basic "+base64.StdEncoding.EncodeToString([]byte(user.Username()+":"+password)))
	}
	if err := request.Write(conn); err != nil {
		return err
	}
	// The buffer swallows nothing, because a TLS client speaks first.
	response, err := http.ReadResponse(bufio.NewReader(io.LimitReader(conn, proxyResponseBytesMax)), request) //nolint:bodyclose // the body is the tunnel
	switch {
	case err != nil:
		return err
	case response.StatusCode == http.StatusProxyAuthRequired, response.StatusCode == http.StatusUnauthorized:
		return fmt.Errorf("%s: put a valid user and password for Basic authentication in the proxy's URL", response.Status)
	case response.StatusCode/100 != 2:
		return fmt.Errorf("CONNECT %s: %s", address, response.Status)
	}
	return nil
}

// pacedConn applies the rate limit and the write timeout below TLS.
type pacedConn struct {
	net.Conn
	limiter *rate.Limiter
	timeout time.Duration
}

// newLimiter allows bursts of a tenth of a second, but at least one packet.
func newLimiter(bytesPerSecond int64) *rate.Limiter {
	const packetBytes, burstMax = 1400, 32 << 10
	if bytesPerSecond == 0 {
		return rate.NewLimiter(rate.Inf, burstMax)
	}
	return rate.NewLimiter(rate.Limit(bytesPerSecond), int(min(max(bytesPerSecond/10, packetBytes), burstMax)))
}

func (c *pacedConn) Write(b []byte) (written int, err error) {
	for written < len(b) && err == nil {
		n := min(len(b)-written, c.limiter.Burst())
		time.Sleep(c.limiter.ReserveN(time.Now(), n).Delay())
		_ = c.SetWriteDeadline(time.Now().Add(c.timeout)) // the write reports a closed connection
		n, err = c.Conn.Write(b[written : written+n])
		written += n
	}
	return written, err
}
