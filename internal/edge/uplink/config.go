package uplink

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/internal/edge"
	"github.com/sluice-iot/sluice/internal/protocol/edgeproto"
)

// Config is the section "uplink" of the configuration.
type Config struct {
	// Addresses of the cluster's shared port are tried in turn. The default is the list given at enrollment.
	Addresses []string `yaml:"addresses"`
	// Proxy is the URL of an HTTP proxy, or "none". The default is the one given at enrollment, then HTTPS_PROXY.
	Proxy string `yaml:"proxy"`
	// BatchInterval is the longest time that a reading waits for others. Alerts do not wait.
	BatchInterval edge.Duration `yaml:"batch_interval"`
	// RateLimit is the maximum number of bytes sent per second, including TLS; 0 is unlimited.
	RateLimit edge.Size `yaml:"rate_limit"`
	// KeepAlive is the interval of pings on an idle connection.
	KeepAlive edge.Duration `yaml:"keep_alive"`
	// Timeout is the time without a response after which a connection counts as dead.
	Timeout edge.Duration `yaml:"timeout"`
	// MaxBackoff limits the delay between connection attempts.
	MaxBackoff edge.Duration `yaml:"max_backoff"`
}

// DefaultConfig returns the defaults.
func DefaultConfig() Config {
	return Config{
		BatchInterval: edge.Duration{Duration: 5 * time.Second},
		KeepAlive:     edge.Duration{Duration: 3 * time.Minute}, // cloud load balancers drop a connection after four idle minutes
		Timeout:       edge.Duration{Duration: time.Minute},
		MaxBackoff:    edge.Duration{Duration: 5 * time.Minute},
	}
}

// rateLimitMin sends a frame in 15 seconds.
const rateLimitMin = 1000

const noProxy = "none"

// Validate returns all invalid settings.
func (c Config) Validate() (errs edge.FieldErrors) {
	for i, address := range c.Addresses {
		if _, err := ParseAddress(address); err != nil {
			errs.Addf(fmt.Sprintf("addresses[%d]", i), "%v", err)
		}
	}
	if c.Proxy != "" && c.Proxy != noProxy {
		if _, err := parseProxy(c.Proxy); err != nil {
			errs.Addf("proxy", "%v", err)
		}
	}
	if c.RateLimit != 0 && c.RateLimit < rateLimitMin {
		errs.Addf("rate_limit", "is %d bytes per second, but must be 0 or at least 1kB", c.RateLimit)
	} else if c.RateLimit != 0 && float64(c.RateLimit)*c.KeepAlive.Seconds() < edgeproto.FrameBytes {
		errs.Addf("keep_alive", "is %v, but must be at least %ds, the time of one packet at this rate_limit", c.KeepAlive, edgeproto.FrameBytes/c.RateLimit+1)
	}
	within := func(path string, d edge.Duration, low, high time.Duration) {
		if d.Duration < low || d.Duration > high {
			errs.Addf(path, "is %v, but must be from %v to %v", d, low, high)
		}
	}
	within("batch_interval", c.BatchInterval, 10*time.Millisecond, 24*time.Hour)
	within("keep_alive", c.KeepAlive, time.Second, time.Hour)
	within("timeout", c.Timeout, time.Second, time.Hour)
	within("max_backoff", c.MaxBackoff, 100*time.Millisecond, 24*time.Hour)
	return errs
}

// ParseAddress converts HOST, HOST:PORT or a URL to HOST:PORT. The default port is 443.
func ParseAddress(address string) (string, error) {
	u, ok := parseURL(address, "https")
	if !ok || u.User != nil || u.Scheme != "https" && u.Scheme != "mqtts" {
		return "", fmt.Errorf("invalid address %q: use HOST or HOST:PORT of the cluster's shared TLS port", address)
	}
	return net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), "443")), nil
}

// parseProxy omits the URL from its error, because it may contain a password.
func parseProxy(proxy string) (*url.URL, error) {
	u, ok := parseURL(proxy, "http")
	if !ok || u.Scheme != "http" && u.Scheme != "https" {
		return nil, errors.New("invalid proxy: use http[s]://[USER:PASSWORD@]HOST:PORT, and percent-encode special characters; SOCKS is not supported")
	}
	return u, nil
}

func parseURL(text, defaultScheme string) (*url.URL, bool) {
	if text = strings.TrimSpace(text); !strings.Contains(text, "://") {
		text = defaultScheme + "://" + text
	}
	u, err := url.Parse(text)
	if err != nil {
		return nil, false
	}
	_, err = strconv.ParseUint(cmp.Or(u.Port(), "0"), 10, 16)
	return u, err == nil && u.Hostname() != "" && strings.Trim(u.Path, "/")+u.RawQuery+u.Fragment == ""
}
