package node

import (
	"crypto/tls"
	"sync"
	"time"

	"github.com/sluice-iot/sluice/cluster/settings"
	"github.com/sluice-iot/sluice/internal/auth/policy"
	"github.com/sluice-iot/sluice/internal/features/identity/provision"
	"github.com/sluice-iot/sluice/internal/lib/tlsfiles"
	"github.com/sluice-iot/sluice/shard"
	"github.com/sluice-iot/sluice/shard/device/credentials"
)

// DevicesConfig is about what devices log in with.
type DevicesConfig struct {
	// How long a device's old certificate stays valid after it first uses the [renewed
	// one](../guides/security/provisioning.md#renew).
	CertificateOverlap time.Duration `yaml:"certificate_overlap" zero:"no overlap"`
}

func (n *node) claimDocuments() settings.Kind {
	use := func(texts map[string]string) error { return n.provision.UseClaims(texts) }
	return settings.Kind{Name: provision.ClaimsKind, Max: provision.ClaimsMax, BytesMax: provision.ClaimBytesMax, Check: provision.CheckClaim, Use: use}
}

// openProvision makes what lets devices in.
func (n *node) openProvision() {
	n.provision = provision.New(n.logger, provision.Config{Overlap: n.cfg.Devices.CertificateOverlap}, provision.Deps{
		Authority: n.authority, Shards: n.router, Count: n.meta.Shards, Resized: n.resized,
		Audit: n.audit, Revoked: n.login.Authorities.Revoked, SiteLife: n.siteLife,
		GrantsAccess: n.grantsAccess,
		Policy:       func(name string) bool { return n.meta.State().Settings[policy.Kind].Texts[name] != "" },
	})
	n.provision.Serve(n.aws)
}

// expiring remembers how many devices of the shards led here will soon have nothing to log in with.
type expiring struct {
	mu    sync.Mutex
	again time.Time
	last  credentials.Expiring
}

// expiringRest is how many times longer than a count takes the last one does: a million devices cost one percent of a core.
const expiringRest = 100

func (e *expiring) count(host *shard.Host) credentials.Expiring {
	e.mu.Lock()
	defer e.mu.Unlock()
	if began := time.Now(); began.After(e.again) {
		e.last = host.Expiring(began)
		e.again = began.Add((1 + expiringRest) * time.Since(began))
	}
	return e.last
}

// forDevices is HTTPS for those who name no protocol, which browsers do: they are asked for a certificate, with which a
// device comes in, or renews it.
func (n *node) forDevices(c HTTPTLSConfig, conf *tls.Config) tlsfiles.Service {
	if c.ClientAuth == tlsfiles.ClientAuthNone || c.ClientAuth == "" {
		conf = tlsfiles.Anybody(conf, n.asksClients)
	}
	return tlsfiles.Service{Protocols: []string{"x-amzn-http-ca"}, Config: conf}
}
