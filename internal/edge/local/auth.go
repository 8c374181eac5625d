package local

import (
	"context"
	"crypto/sha256"
	"crypto/subtle"
	"crypto/tls"
	"errors"
	"fmt"
	"net/netip"
	"sync/atomic"

	"github.com/sluice-iot/sluice/internal/auth/slowdown"
	"github.com/sluice-iot/sluice/internal/protocol/edgeproto"
)

// account is a Client that is ready for logins.
type account struct {
	Client
	credential credential
	hash       *passwordHash
	// digest is the SHA-256 of the password once that is known. It spares each HTTP request the key derivation.
	digest atomic.Pointer[[sha256.Size]byte]
}

// credential holds the settings whose change ends the sessions of an account.
type credential struct{ username, password, hash, clientCA string }

// user is an authenticated client. Its name is the username, the certificate's common name, or "" if it is anonymous.
type user struct {
	name       string
	credential credential
}

// policy is an immutable view of the accounts and their rights.
type policy struct {
	site        string
	siteDevices edgeproto.Devices // nil allows all
	forward     []string
	accounts    map[string]*account // by username
	certified   []*account
	passwords   bool // some account has one
}

func newPolicy(site string, cfg Config, devices edgeproto.Devices) *policy {
	p := &policy{site: site, siteDevices: devices, forward: cfg.MQTT.Forward, accounts: map[string]*account{}}
	for _, c := range cfg.Clients {
		a := &account{Client: c, credential: credential{username: c.Username, password: c.Password, hash: c.PasswordHash}}
		switch {
		case c.Certificate:
			a.credential.clientCA = cfg.TLS.ClientCA
			p.certified = append(p.certified, a)
		case c.PasswordHash != "":
			a.hash, _ = parseHash(c.PasswordHash) // validated
		case c.Password != "":
			a.digest.Store(new(sha256.Sum256([]byte(c.Password))))
		}
		p.accounts[c.Username], p.passwords = a, p.passwords || !c.Certificate && !c.Anonymous
	}
	return p
}

// account returns nil if the user's account was removed, or its credential has changed.
func (p *policy) account(u user) *account {
	if a := p.accounts[u.credential.username]; a != nil && a.credential == u.credential {
		return a
	}
	return nil
}

// login holds the credentials of a connection or request.
type login struct {
	remote             string
	username, password string
	tls                *tls.ConnectionState // nil without TLS
}

var errNoClients = errors.New("no local clients are configured, so all are refused: add a clients section to the configuration")

// authenticator checks logins for MQTT and HTTP.
type authenticator struct {
	policy   atomic.Pointer[policy]
	faults   *faults
	slowdown *slowdown.Slowdown
	hashing  *slowdown.Gate
}

// authenticate logs the cause of a failure, which the client must not see. slowdown.ErrBusy asks for a retry.
func (a *authenticator) authenticate(ctx context.Context, l login) (user, error) {
	remote, _ := netip.ParseAddrPort(l.remote) // invalid addresses are throttled together
	u, err := a.identify(ctx, l, remote.Addr())
	if err == nil || errors.Is(err, slowdown.ErrBusy) {
		return u, err
	}
	a.faults.report(faultLogin, "remote", l.remote, "user", fmt.Sprintf("%.128s", l.username), "err", err)
	if a.slowdown.Wait(ctx, remote.Addr()) > 0 {
		err = slowdown.ErrBusy
	}
	return user{}, err
}

func (a *authenticator) identify(ctx context.Context, l login, remote netip.Addr) (user, error) {
	p, missing := a.policy.Load(), errors.New("no username, and anonymous access is disabled")
	if l.tls != nil && len(l.tls.VerifiedChains) > 0 {
		name := l.tls.PeerCertificates[0].Subject.CommonName
		for _, c := range p.certified {
			if name != "" && (name == c.Username || edgeproto.Devices{c.Username}.Contains(name)) {
				return user{name, c.credential}, nil
			}
		}
		missing = fmt.Errorf("no client with certificate: true matches the common name %q", name)
	}
	switch c := p.accounts[l.username]; {
	case len(p.accounts) == 0:
		return user{}, errNoClients
	case p.accounts[""] != nil && (l.username+l.password == "" || !p.passwords): // some firmware always sends a username
		return user{}, nil
	case l.username == "":
		return user{}, missing
	case c == nil:
		return user{}, errors.New("unknown username")
	case c.Certificate:
		return user{}, errors.New("the account requires a client certificate")
	default:
		return user{c.Username, c.credential}, a.verify(ctx, c, l.password, remote)
	}
}

func (a *authenticator) verify(ctx context.Context, c *account, password string, remote netip.Addr) error {
	digest := sha256.Sum256([]byte(password))
	if c.digest.Load() == nil {
		if err := a.hashing.Enter(ctx, a.slowdown.Suspects(remote)); err != nil {
			return err
		}
		defer a.hashing.Leave()
		if c.digest.Load() == nil && c.hash.matches(password) {
			c.digest.Store(&digest)
		}
	}
	if known := c.digest.Load(); known == nil || subtle.ConstantTimeCompare(known[:], digest[:]) != 1 {
		return errors.New("wrong password")
	}
	return nil
}
