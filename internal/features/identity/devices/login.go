package devices

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"time"

	"github.com/sluice-iot/sluice/broker"
	"github.com/sluice-iot/sluice/internal/auth/jwt"
	"github.com/sluice-iot/sluice/internal/auth/slowdown"
	"github.com/sluice-iot/sluice/internal/auth/trust"
	"github.com/sluice-iot/sluice/internal/auth/webhook"
	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/shard/device/credentials"
	"github.com/sluice-iot/sluice/telemetry"
)

// Mode is what the cluster asks of MQTT clients.
type Mode string

// The modes.
const (
	Off      Mode = "off"      // nothing: credentials are kept, and not asked for
	Learn    Mode = "learn"    // a device without credentials gets those that it shows; the others need theirs
	Required Mode = "required" // a credential
)

// LearnUsers is the setting for the mode Learn in which passwords are learned by user name instead of client ID.
const LearnUsers = "learn-users"

// ParseMode reads the setting of the cluster; "" is Off.
func ParseMode(text string) (Mode, error) {
	switch m := Mode(strings.TrimSpace(text)); m {
	case "":
		return Off, nil
	case Off, Learn, Required:
		return m, nil
	case LearnUsers:
		return Learn, nil
	}
	return Off, fmt.Errorf("invalid device login mode %q: use off, learn, learn-users or required", text)
}

// Login decides who an MQTT client is. Nearly every device has its id as the client id: then the shard of its session
// compares what it has shown, as a part of the CONNECT, and it costs no question.
//
// What a client shows has one way, and is refused or accepted there:
//
//  1. a certificate that has expired, or that a revocation list names, is refused, whatever else is shown
//  2. a user name that names an authoriser is for the function
//  3. a JSON Web Token is for its issuer
//  4. certificates, tokens and passwords are for the account of the device
//  5. a certificate that no account has is for the authorities of customers
type Login struct {
	*Registry
	Authorities trust.Anchors // of customers

	cfg      LoginConfig
	mode     atomic.Pointer[Mode]
	trusted  func() *x509.CertPool
	hasher   *hasher
	slow     *slowdown.Slowdown
	refusals *refusals
	// unfinished has its own table, so that port scans do not displace refused logins.
	unfinished *refusals

	learnsUsers atomic.Bool
}

// LoginConfig is what a Login is given. The functions do not block, except for Provision.
type LoginConfig struct {
	Cluster func() string // its id, before it was first restored
	// Names takes the identity from such a certificate. While the mode is off, it decides alone.
	Names broker.CertificateIdentity
	// Closed says that nobody connects over TLS without a certificate of an authority that the node trusts, while the mode is off.
	Closed bool
	// IgnorePassword lets the certificate alone decide about a client that presents one.
	IgnorePassword bool
	// Admit, unless nil, can refuse a login as unavailable before it is judged.
	Admit func(*broker.Credentials) error
	// IsSite reports whether an ID belongs to an edge site; nil: none does.
	IsSite   func(id string) bool
	Tokens   TokensConfig
	Function FunctionConfig
	Vault    *Vault // decrypts pre-shared keys; may be nil
	// Provision makes a device of the certificate that a client shows, by the provisioning template of the authority that
	// has issued it; nil: there are none.
	Provision func(ctx context.Context, of *trust.Claim, c *broker.Credentials) (device string, err error)
}

// NewLogin makes one whose mode is off.
func NewLogin(logger *slog.Logger, r *Registry, cfg LoginConfig) *Login {
	l := &Login{Registry: r, cfg: cfg, hasher: newHasher(), slow: slowdown.New(logger, "invalid device credentials"), refusals: newRefusals(logger)}
	l.unfinished = newRefusals(logger)
	l.SetMode(Off)
	l.Trust(func() *x509.CertPool { return nil })
	return l
}

// Trust names the authorities whose certificates are believed without being registered, nil for none. It is called
// before anybody connects.
func (l *Login) Trust(authorities func() *x509.CertPool) { l.trusted = authorities }

// SetMode changes what is asked of those who connect from now on.
func (l *Login) SetMode(m Mode) { l.mode.Store(&m) }

// Mode is the present one.
func (l *Login) Mode() Mode { return *l.mode.Load() }

// claim is what a client says and shows.
type claim struct {
	device  string // who it says it is
	proof   credentials.Proof
	chain   []*x509.Certificate
	secret  string // its password or token
	suspect bool   // others come first: its address has shown bad ones again and again
	key     uint64 // of its JWT
	trusted bool   // it may be learned: it would have been let in without credentials
	vouched string // what has proven it to be the device and nobody else; "": an account decides
	named   string // by its certificate, if the node trusts the authority
	terms   *broker.Terms

	abandoned func() bool // see broker.Credentials
}

// several is the key of who has shown more than one credential: it is any of them.
const several = 1 // no key of a digest is

// Authenticate implements broker.Authenticator.
func (l *Login) Authenticate(ctx context.Context, c broker.Credentials) (broker.Identity, error) {
	if l.cfg.Admit != nil {
		if err := l.cfg.Admit(&c); err != nil {
			return broker.Identity{}, l.refuse(ctx, &c, refuse(err.Error(), "", "give all nodes the same configuration").as(broker.ErrUnavailable))
		}
	}
	identify := l.identify
	if c.Sessionless {
		identify = l.sessionless
	}
	id, err := identify(ctx, &c, l.slow.Suspects(addressOf(c.Remote)))
	if r := (*refusal)(nil); errors.As(err, &r) {
		err = l.refuse(ctx, &c, r)
	}
	return id, err
}

func (l *Login) identify(ctx context.Context, c *broker.Credentials, suspect bool) (broker.Identity, error) {
	mode, w := l.Mode(), claim{device: c.Client, trusted: true, suspect: suspect}
	if mode != Off || c.TLS != nil && len(c.TLS.PeerCertificates) > 0 {
		if _, err := clock.Agreed(ctx); err != nil {
			return broker.Identity{}, refuse(err.Error(), "", "correct the clock of this machine").as(broker.ErrUnavailable)
		}
	}
	if l.isSite(c.Client) {
		return l.site(ctx, c, &w)
	}
	if mode == Off {
		return l.unasked(ctx, c)
	}
	if c.TLS != nil && len(c.TLS.PeerCertificates) > 0 {
		if err := l.certificate(ctx, c, &w); err != nil {
			return broker.Identity{}, err
		}
		if l.cfg.IgnorePassword {
			c.Username = ""
			c.Password = nil
		}
	}
	if l.cfg.Function.Function != nil {
		ask := webhook.Login{Client: c.Client, User: c.Username, Password: c.Password, Request: c.Request, Suspect: suspect}
		if ask.Named() || l.cfg.Function.Always && len(c.Password) > 0 && !credentials.IsToken(string(c.Password)) && !l.isJWT(string(c.Password)) {
			return l.function(ctx, c, &ask)
		}
	}
	return l.byAccount(ctx, c, &w, mode)
}

// registered identifies a client by a JWT, or by a credential whose digest needs nothing from its account.
func (l *Login) registered(ctx context.Context, c *broker.Credentials, w *claim, mode Mode) (broker.Identity, error) {
	if err := l.secret(ctx, c, w, mode); err != nil {
		return broker.Identity{}, err
	}
	nothing := len(w.proof.Shown) == 0 && !w.proof.Vouched && w.secret == ""
	switch {
	case nothing && mode == Required && c.Request != nil && c.Request.URL.Query().Has("X-Amz-Signature"):
		return broker.Identity{}, refuse("the URL is signed with credentials of an AWS account, which Sluice cannot verify", "", "make the client use a custom authoriser (mqtt.auth.webhook), or give it a token: sluice device register "+shell(c.Client)+" --token")
	case nothing && mode == Required:
		return broker.Identity{}, refuse("the client presented no certificate, token or password", "", "give it a credential: sluice device register "+shell(c.Client)+" --token")
	case nothing && c.Refused:
		return broker.Identity{}, refuse("the device has credentials, but the client presented none", "", "connect with the device's credentials, or with another client id")
	case nothing:
		return broker.Identity{Proof: claimless()}, nil
	case c.Refused && w.vouched != "":
		return broker.Identity{}, refuse(fmt.Sprintf("%s is for device %s, which is not allowed to log in, or the client id belongs to another device", w.vouched, w.device), "",
			"see sluice device credentials "+w.device)
	case c.Refused:
		return l.otherwise(ctx, c, w, mode)
	case c.Final:
		return l.decide(ctx, c, w, mode)
	case w.device == c.Client:
		return w.identity(c, w.device), nil
	}
	return l.judged(ctx, c, w, mode)
}

// identity is that of a device. If its id is the client id, the shard of the session judges what was shown.
func (w *claim) identity(c *broker.Credentials, device string) broker.Identity {
	id := broker.Identity{Name: device, Key: w.key, Proof: claimless(), Tentative: !c.Refused && !c.Final, Terms: w.terms}
	switch shown := w.proof.Shown; {
	case id.Key != 0 || len(shown) == 0:
	case len(shown) == 1:
		id.Key = shown[0].Digest.Key()
	default:
		id.Key = several
	}
	if device == c.Client {
		id.Proof = string(w.proof.Append(nil))
	}
	return id
}

// claimless is the proof of who claims to be no device, or has been judged by another shard.
func claimless() string { return string((&credentials.Proof{}).Append(nil)) }

// shell is a client id where an operator may copy it to a command line.
func shell(client string) string {
	if telemetry.ValidDeviceID(client) {
		return client
	}
	return "ID"
}

func (l *Login) isJWT(text string) bool { return l.cfg.Tokens.Verifier != nil && jwt.Is(text) }

// userOf returns the user name without the statistics that SDKs put behind a question mark.
func userOf(c *broker.Credentials) string {
	if i := strings.LastIndexByte(c.Username, '?'); i >= 0 {
		return c.Username[:i]
	}
	return c.Username
}

// claimUser has a client claim to be the device that its user name names, if that can be one.
func (w *claim) claimUser(user string) {
	if telemetry.ValidDeviceID(user) {
		w.proof.Vouched = w.proof.Vouched && w.device == user
		w.device = user
	}
}

// secret reads what a client has given as user name and password.
func (l *Login) secret(ctx context.Context, c *broker.Credentials, w *claim, mode Mode) error {
	user := userOf(c)
	secret := string(c.Password)
	if secret == "" && (credentials.IsToken(user) || l.isJWT(user)) {
		user, secret = "", user
	}
	if secret == "" {
		return nil
	} else if l.isJWT(secret) {
		return l.token(ctx, c, w, secret)
	}
	w.claimUser(user)
	w.secret = secret
	w.abandoned = c.Abandoned
	if c.Refused && mode == Required && !credentials.IsToken(secret) {
		return nil // a password is of no other device
	}
	return l.showSecret(ctx, w)
}

// showSecret adds the digest of a secret for the device that is claimed.
func (l *Login) showSecret(ctx context.Context, w *claim) error {
	shown, err := l.hasher.shown(ctx, l.cfg.Cluster(), w)
	if err == nil {
		w.proof.Shown = append(w.proof.Shown, shown)
	}
	return err
}

// rename has a client claim to be another device.
func (l *Login) rename(ctx context.Context, w *claim, device string) error {
	if w.device == device {
		return nil
	}
	w.device = device
	if w.secret == "" {
		return nil
	}
	w.proof.Shown = w.proof.Shown[:len(w.proof.Shown)-1] // the salt of a password is that of the device
	return l.showSecret(ctx, w)
}

// decide judges what a CONNECT takes to the shard of its session otherwise.
func (l *Login) decide(ctx context.Context, c *broker.Credentials, w *claim, mode Mode) (broker.Identity, error) {
	if !c.Assigned {
		verdict, err := l.judge(ctx, c.Client, &credentials.Proof{Shown: w.proof.Shown, Vouched: w.proof.Vouched && w.device == c.Client})
		switch {
		case err != nil:
			return broker.Identity{}, err
		case verdict == credentials.Accepted, verdict == credentials.Unknown && mode == Learn && w.device == c.Client && w.trusted && telemetry.ValidDeviceID(c.Client):
			return w.identity(c, c.Client), nil // it would be learned
		}
	}
	if w.device != c.Client {
		return l.judged(ctx, c, w, mode)
	}
	return l.otherwise(ctx, c, w, mode)
}

// judged asks the shard of a device that is connected under another client id. If there is no such device, the user name
// means nothing.
func (l *Login) judged(ctx context.Context, c *broker.Credentials, w *claim, mode Mode) (broker.Identity, error) {
	verdict, err := l.judge(ctx, w.device, &w.proof)
	switch {
	case err != nil:
		return broker.Identity{}, err
	case verdict == credentials.Accepted:
		return w.identity(c, w.device), nil
	case verdict == credentials.Unknown:
		learned, err := l.learnUser(ctx, c, w)
		if err != nil {
			return broker.Identity{}, err
		}
		if learned {
			return w.identity(c, w.device), nil
		}
		if err := l.rename(ctx, w, c.Client); err != nil {
			return broker.Identity{}, err
		}
		if c.Final {
			return l.decide(ctx, c, w, mode)
		}
		return w.identity(c, c.Client), nil
	}
	return broker.Identity{}, refuse(fmt.Sprintf("invalid credentials for device %s, or the device is not allowed to log in", w.device), "", "see sluice device credentials "+w.device)
}

func (l *Login) judge(ctx context.Context, id string, p *credentials.Proof) (credentials.Verdict, error) {
	b, err := l.query(ctx, id, credentials.Judge(id, p, clock.Micros(time.Now())))
	if err != nil {
		return credentials.Refused, err
	}
	verdict, err := credentials.ReadVerdict(b)
	if verdict == credentials.First && err == nil {
		used := make([]credentials.Change, len(p.Shown))
		for i, s := range p.Shown {
			used[i] = credentials.Change{Do: credentials.Use, Device: id, Credential: credentials.Credential{Shown: s}}
		}
		verdict, err = credentials.Accepted, l.Change(ctx, used)[0].Err
	}
	return verdict, err
}

// otherwise is for a client whose id is no device that it has proven to be: its certificate, or its token, may be of
// another one, or of one that comes for the first time. While devices are learned, it may be new.
func (l *Login) otherwise(ctx context.Context, c *broker.Credentials, w *claim, mode Mode) (broker.Identity, error) {
	if mode == Learn {
		if id, err := l.learned(ctx, c, w); err == nil || !invalid(err) {
			return id, err
		}
	}
	for _, s := range w.proof.Shown {
		if s.Method == credentials.Password {
			continue
		}
		b, err := l.Shards.Query(ctx, l.shardOfDigest(s.Digest, max(l.Count(), 1)), credentials.Kind, credentials.DeviceOf(s.Digest))
		if err != nil {
			return broker.Identity{}, err
		}
		if id := string(b); id != "" {
			verdict, err := l.judge(ctx, id, &credentials.Proof{Shown: w.proof.Shown})
			if err != nil {
				return broker.Identity{}, err
			}
			if verdict == credentials.Accepted {
				return w.identity(c, id), nil
			}
		}
	}
	if mode == Learn && w.trusted && (c.Assigned || !telemetry.ValidDeviceID(c.Client)) { // it has no name to be learned by
		return broker.Identity{Proof: claimless()}, nil
	}
	if len(w.chain) > 0 {
		return l.enroll(ctx, c, w)
	}
	of := "not valid for device " + w.device
	if w.device != c.Client && !c.Assigned {
		of = fmt.Sprintf("not valid for device %s (the user name) or %s (the client id)", w.device, c.Client)
	}
	return broker.Identity{}, refuse("the token or password is "+of+", or the device is not allowed to log in", "", "see sluice device credentials "+shell(w.device))
}
