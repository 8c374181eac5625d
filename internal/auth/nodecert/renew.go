package nodecert

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"slices"
	"sync/atomic"
	"time"

	"github.com/sluice-iot/sluice/internal/auth/authority"
	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/internal/lib/obs"
	"github.com/sluice-iot/sluice/internal/lib/tlsfiles"
	"github.com/sluice-iot/sluice/telemetry"
)

// Local are names of every machine, so that what runs beside a node can connect to it.
var Local = []string{"localhost", "127.0.0.1"}

// Config says what the certificate of a node is for.
type Config struct {
	Node  telemetry.NodeID
	Hosts []string      // names and addresses that others know it by, beside those that its certificate has
	Life  time.Duration // of a certificate
	// Endpoint returns the cluster's current public host, or "". It may be nil.
	Endpoint func() string
}

// required returns the hosts that the certificate must name.
func (c *Config) required() []string {
	if c.Endpoint == nil {
		return c.Hosts
	}
	return withEndpoint(c.Hosts, c.Endpoint())
}

func withEndpoint(hosts []string, endpoint string) []string {
	if endpoint == "" || slices.Contains(hosts, endpoint) {
		return hosts
	}
	return append(slices.Clip(hosts), endpoint)
}

// Renewer keeps the certificate of a node valid.
type Renewer struct {
	logger  *slog.Logger
	cfg     Config
	dir     Dir
	keeper  *authority.Keeper
	trouble atomic.Pointer[string]
}

// Open gives the keeper the authority that the directory has, and renews what has expired. What goes wrong is told by
// Troubles.
func Open(logger *slog.Logger, cfg Config, dir Dir, keeper *authority.Keeper) *Renewer {
	r := &Renewer{logger: logger, cfg: cfg, dir: dir, keeper: keeper}
	text, err := os.ReadFile(dir.authority())
	if err == nil {
		err = keeper.Use(map[string]string{authority.Kind: string(text)})
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		logger.Warn("cannot use this node's cached CA", "err", err)
	}
	r.check(clock.Now())
	return r
}

// clockMax is how far a clock may be set back before a new certificate seems to last too long.
const clockMax = time.Hour

const (
	everyMax = 2 * time.Second // so soon has a node a certificate of a new authority
	everyMin = time.Second
)

// SwitchTime is how long a node may present its old certificate after the signing CA has changed. It allows a second for writing the new one.
const SwitchTime = everyMax + time.Second + tlsfiles.ReloadInterval

// Run renews the certificate in time, until ctx ends.
func (r *Renewer) Run(ctx context.Context) {
	tick := time.NewTicker(max(everyMin, min(everyMax, cmp.Or(r.cfg.Life/50, everyMax))))
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
			r.check(clock.Now())
		}
	}
}

func (r *Renewer) check(now time.Time) {
	trouble := ""
	if err := r.renew(now); err != nil {
		trouble = fmt.Sprintf("cannot renew the certificate in %s: %s", r.dir, obs.OneLine(err.Error()))
	}
	if old := r.trouble.Swap(&trouble); trouble != "" && (old == nil || *old != trouble) {
		r.logger.Error("cannot renew node certificate", "err", trouble)
	}
}

// Troubles say why the certificate is not renewed.
func (r *Renewer) Troubles() []string {
	if text := r.trouble.Load(); *text != "" {
		return []string{*text}
	}
	return nil
}

// renew brings the directory to what the authority of now wants.
func (r *Renewer) renew(now time.Time) error {
	a, err := r.keeper.Authority()
	if errors.Is(err, authority.ErrNone) {
		return nil // an operator renews what there is, or there is nothing
	}
	if err := r.dir.make(); err != nil {
		return err
	}
	err = errors.Join(replace(r.dir.CA(), a.NodesCA(), 0o644), replace(r.dir.authority(), []byte(r.keeper.Text()), 0o600))
	if err != nil {
		return err
	}
	old, err := r.dir.read()
	why := "no existing certificate"
	if err == nil {
		why = r.due(old, a, now)
	}
	if why == "" {
		return nil
	}
	certificate, key, err := Issue(a, r.cfg.Node, r.hosts(old), r.cfg.Life)
	if err != nil {
		return err
	}
	if err := replace(r.dir.Certificate(), slices.Concat(certificate, key), 0o600); err != nil {
		return err
	}
	r.logger.Info("node certificate renewed", "cause", why, "dir", string(r.dir))
	return nil
}

// hosts are those of the configuration and of the certificate before.
func (r *Renewer) hosts(old *x509.Certificate) []string {
	hosts := slices.Concat(Local, r.cfg.required())
	if old != nil {
		hosts = append(hosts, old.DNSNames...)
		for _, ip := range old.IPAddresses {
			hosts = append(hosts, ip.String())
		}
	}
	slices.Sort(hosts)
	return slices.Compact(hosts)
}

// due says why a certificate should be replaced, "" for not yet. Warnings about certificates begin when a third of their
// life is left, so it is done before: only what goes wrong is worth one.
func (r *Renewer) due(c *x509.Certificate, a *authority.Authority, now time.Time) string {
	trusted := x509.NewCertPool()
	trusted.AppendCertsFromPEM(a.SigningCA())
	_, err := c.Verify(x509.VerifyOptions{Roots: trusted, CurrentTime: c.NotAfter, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny}})
	left, whole := c.NotAfter.Sub(now), c.NotAfter.Sub(c.NotBefore)
	switch {
	case err != nil:
		return "the old certificate was issued by another CA"
	case now.Before(c.NotBefore):
		return "the old certificate is not valid yet, so the clock was wrong"
	case left <= 0:
		return "the old certificate has expired"
	case left < whole*2/5:
		return "the old certificate expires soon"
	case left > r.cfg.Life+clockMax:
		return "the old certificate's lifetime is too long"
	}
	for _, host := range r.cfg.required() {
		if !slices.Contains(c.DNSNames, host) && !slices.ContainsFunc(c.IPAddresses, net.ParseIP(host).Equal) {
			return "the old certificate is not valid for " + host
		}
	}
	return ""
}
