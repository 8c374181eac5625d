package provision

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"github.com/sluice-iot/sluice/internal/auth/authority"
	"github.com/sluice-iot/sluice/internal/auth/policy"
	"github.com/sluice-iot/sluice/internal/features/audit"
	"github.com/sluice-iot/sluice/internal/features/identity/devices"
	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/attributes"
	"github.com/sluice-iot/sluice/shard/device/credentials"
	"github.com/sluice-iot/sluice/shard/machine"
	"github.com/sluice-iot/sluice/telemetry"
)

// Config is what operators decide.
type Config struct {
	// Overlap is how long the old certificate of a device stays valid after the first use of the one that replaces it.
	Overlap time.Duration
}

// Shards reaches components from any node. It is implemented by *route.Router.
type Shards interface {
	devices.Shards
	Once(ctx context.Context, id telemetry.ShardID, number device.ID, request []byte) ([]byte, error)
	Devices(context.Context, machine.DeviceQuery) ([]machine.Device, error)
	Attributes(ctx context.Context, id string) (attributes.Attributes, error)
	PutAttributes(ctx context.Context, number device.ID, p attributes.Put) (attributes.Result, error)
}

// Deps are what a Service uses. The functions do not block.
type Deps struct {
	// GrantsAccess, unless nil, reports whether a token or login is limited to a group.
	GrantsAccess func(group string) bool

	Authority *authority.Keeper
	Shards    Shards
	Count     func() uint32          // of shards; 0 before the cluster exists
	Resized   func() bool            // see devices.Registry
	Policy    func(name string) bool // there is a policy of that name
	Audit     *audit.Log
	// Revoked names the authority whose revocation list has one of these certificates, "" if none has.
	Revoked func([]*x509.Certificate) string
	// SiteLife returns the certificate lifetime of an edge site, and 0 for other devices. It may be nil.
	SiteLife func(id string) time.Duration
}

// Service brings devices in.
type Service struct {
	Deps
	cfg       Config
	logger    *slog.Logger
	registry  *devices.Registry
	templates atomic.Pointer[map[string]*Template]
	claims    atomic.Pointer[claims]
	making    chan struct{} // holds one for each RSA key that is being made
	waiting   atomic.Int64  // for that
	hooks     http.Client

	mu     sync.Mutex
	limits map[string]*rate.Limiter // of certificates, by claim
}

// claims are those of the cluster, by id and by what is shown.
type claims struct {
	by    map[string]*Claim
	shown map[credentials.Shown]*Claim
}

// New makes a service without templates and claims.
func New(logger *slog.Logger, cfg Config, deps Deps) *Service {
	s := &Service{Deps: deps, cfg: cfg, logger: logger, registry: &devices.Registry{Shards: deps.Shards, Count: deps.Count, Resized: deps.Resized},
		making: make(chan struct{}, rsaAtOnce), limits: map[string]*rate.Limiter{}, hooks: newHooks()}
	s.templates.Store(&map[string]*Template{})
	s.claims.Store(&claims{})
	return s
}

// UseTemplates puts templates in force.
func (s *Service) UseTemplates(texts map[string]string) (err error) {
	all := make(map[string]*Template, len(texts))
	for name, text := range texts {
		t, wrong := ParseTemplate(text)
		if wrong != nil { // of a later version
			err = fmt.Errorf("template %s: %w", name, wrong)
			continue
		}
		all[name] = t
	}
	s.templates.Store(&all)
	return err
}

// UseClaims puts claims in force.
func (s *Service) UseClaims(texts map[string]string) (err error) {
	all := &claims{make(map[string]*Claim, len(texts)), make(map[credentials.Shown]*Claim, len(texts))}
	for id, text := range texts {
		c, wrong := ParseClaim(id, text)
		if wrong != nil {
			err = fmt.Errorf("claim %s: %w", id, wrong)
			continue
		}
		all.by[id], all.shown[credentials.Shown{Method: c.Method, Digest: c.Digest}] = &c, &c
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.limits, func(id string, _ *rate.Limiter) bool { return all.by[id] == nil })
	s.claims.Store(all)
	return err
}

// Claimed is the id of the claim that somebody shows, "" if it is none. Whether it lets anybody in is said later, with
// the reason.
func (s *Service) Claimed(shown credentials.Shown) string {
	if c := s.claims.Load().shown[shown]; c != nil {
		return c.ID
	}
	return ""
}

// HasCertificates reports whether some claim is a certificate, which clients have to be asked for.
func (s *Service) HasCertificates() bool {
	for shown := range s.claims.Load().shown {
		if shown.Method == credentials.Certificate {
			return true
		}
	}
	return false
}

// Caller is who asks: somebody with a claim, or a device.
type Caller struct {
	Claim    string // its id
	Template string // that it is for
	Device   string // its id
	// Authority has issued the certificate that a device shows, and answers for it: nobody needs a claim then.
	Authority string
	Client    string // client id, or address
	From      string // IP address

	// What a device has shown: the key of the certificate, see credentials.Digest.Key, and how long that was made for.
	Key  uint64
	Life time.Duration
}

func (c Caller) isDevice() bool { return c.Device != "" && c.Claim == "" }

// Showing is a device that has logged in with a certificate.
func Showing(device string, c *x509.Certificate) Caller {
	life := c.NotAfter.Sub(c.NotBefore)
	// A new one begins up to an hour early, see package authority. That is not to add up.
	return Caller{Device: device, Key: credentials.OfCertificate(c.Raw).Digest.Key(), Life: life - min(life/2, time.Hour)}
}

// claim is the one that somebody has shown, if it lets devices in.
func (s *Service) claim(who Caller) (*Claim, error) {
	if who.Claim == "" {
		return nil, denied("this request needs a claim (see sluice claim create) or a device logged in with its own credential")
	}
	c := s.claims.Load().by[who.Claim]
	if c == nil {
		return nil, denied("claim %s was revoked", who.Claim)
	}
	now, err := clock.Agreed(context.Background())
	if err != nil {
		return nil, busy("%v", err)
	}
	if why := c.Over(now); why != "" {
		return nil, denied("%s", why)
	}
	return c, nil
}

// Issued is a certificate for a device.
type Issued struct {
	ID      string `json:"certificateId"` // its fingerprint
	PEM     string `json:"certificatePem"`
	Key     string `json:"privateKey,omitempty"` // PEM, if the cluster has made it
	Token   string `json:"certificateOwnershipToken,omitempty"`
	Expires int64  `json:"-"` // seconds
}

// Registered is a device that has come in.
type Registered struct {
	Configuration map[string]string `json:"deviceConfiguration"`
	Device        string            `json:"thingName"`
}

// Create issues a certificate: for the key of a certificate signing request, or, without one, for a new key. Who has
// a claim registers it afterwards. A device has it at once, in the place of the one that it has shown.
func (s *Service) Create(ctx context.Context, who Caller, request []byte) (Issued, error) {
	if who.isDevice() {
		return s.renew(ctx, who, request)
	}
	c, err := s.claim(who)
	if err != nil {
		return Issued{}, err
	}
	return s.create(ctx, c, request)
}

// limitWaitMax is the longest wait for the rate limit of a claim. A device whose turn is later is told so at once.
const limitWaitMax = 10 * time.Second

func (s *Service) create(ctx context.Context, c *Claim, request []byte) (Issued, error) {
	t := (*s.templates.Load())[c.Template]
	if t == nil {
		return Issued{}, noTemplate(c.Template)
	}
	turn, cancel := context.WithTimeout(ctx, limitWaitMax)
	defer cancel()
	if err := s.limit(c).Wait(turn); err != nil {
		return Issued{}, busy("claim %s exceeded its limit of %d certificates per second: try again in a few seconds", c.ID, c.Rate)
	}
	out, own, err := s.issue(ctx, t, "", request)
	if err != nil {
		return out, err
	}
	key, err := s.tokenKey()
	out.Token = sealToken(key, own, clock.Now())
	return out, err
}

func noTemplate(name string) *Error {
	return refuse(http.StatusNotFound, "ResourceNotFound", "provisioning template %q not found: create it with sluice template set %s FILE", name, name)
}

func (s *Service) tokenKey() ([]byte, error) {
	return s.Authority.Derive("certificate ownership token v1")
}

// limit is for the certificates that a claim gets on this node. Those that it never registers cost nothing but time.
func (s *Service) limit(c *Claim) *rate.Limiter {
	s.mu.Lock()
	defer s.mu.Unlock()
	l := s.limits[c.ID]
	if l == nil {
		l = rate.NewLimiter(rate.Limit(c.Rate), int(c.Rate))
		s.limits[c.ID] = l
	}
	return l
}

// Register makes a device of a certificate that Create has issued, as a template says. The same again has the same
// answer.
func (s *Service) Register(ctx context.Context, who Caller, template, token string, parameters map[string]string) (Registered, error) {
	own, err := s.owned(who, token)
	if err != nil {
		return Registered{}, err
	}
	if who.isDevice() {
		return s.confirm(ctx, who, template, own, parameters)
	}
	c, err := s.claim(who)
	if err != nil {
		return Registered{}, err
	}
	if template != c.Template {
		return Registered{}, denied("claim %s is for template %s, not %q", c.ID, c.Template, template)
	}
	d, err := s.device(ctx, who, template, own, parameters)
	if err != nil {
		return Registered{}, err
	}
	return Registered{d.Configuration, d.ID}, s.enroll(ctx, who, c, &d, own)
}

// owned is the certificate that an ownership token stands for. A device may show a token of its renewal, or repeat the
// request of its claim.
func (s *Service) owned(who Caller, token string) (certificate, error) {
	key, err := s.tokenKey()
	if err != nil {
		return certificate{}, err
	}
	own, err := openToken(key, token, clock.Now())
	if errors.Is(err, errToken) && who.isDevice() {
		if key, err = s.renewalKey(who.Device); err != nil {
			return own, err
		}
		own, err = openToken(key, token, clock.Now())
	}
	if err != nil {
		return own, refuse(http.StatusBadRequest, "InvalidCertificateOwnershipToken", "%v", err)
	}
	return own, nil
}

// Provision does both at once: a device with a certificate for the key of a request, or for a new key.
func (s *Service) Provision(ctx context.Context, who Caller, request []byte, parameters map[string]string) (out Issued, r Registered, err error) {
	c, err := s.claim(who)
	if err != nil {
		return out, r, err
	}
	if out, err = s.create(ctx, c, request); err != nil {
		return out, r, err
	}
	r, err = s.Register(ctx, who, c.Template, out.Token, parameters)
	out.Token = ""
	return out, r, err
}

// Enroll registers a certificate that an authority has issued, for a device that has proven to have it, and returns the
// device. parameters are those of the template.
func (s *Service) Enroll(ctx context.Context, who Caller, template string, c *x509.Certificate, parameters map[string]string) (string, error) {
	own := certificate{credentials.OfCertificate(c.Raw).Digest, c.NotAfter.Unix()}
	d, err := s.device(ctx, who, template, own, parameters)
	if err == nil {
		err = s.enroll(ctx, who, nil, &d, own)
	}
	return d.ID, err
}

// device asks the hook and the template.
func (s *Service) device(ctx context.Context, who Caller, template string, own certificate, told map[string]string) (d Device, err error) {
	t := (*s.templates.Load())[template]
	if t == nil {
		return d, noTemplate(template)
	}
	parameters := maps.Clone(told)
	if who.Authority == "" { // nobody tells what is in a certificate
		maps.DeleteFunc(parameters, func(name, _ string) bool { return strings.HasPrefix(name, pseudo) })
	}
	if parameters == nil {
		parameters = map[string]string{}
	}
	parameters[CertificateID] = own.id.String()
	if t.Hook != "" {
		if err := s.ask(ctx, t, template, who, own, parameters); err != nil {
			return d, err
		}
	}
	if d, err = t.Device(parameters); err != nil {
		return d, invalid(err)
	}
	if err := s.checkChosenGroups(who, &d); err != nil {
		return d, err
	}
	for i, name := range d.Policies {
		switch imported := policy.ImportPrefix + name; {
		case s.Policy(name):
		case s.Policy(imported):
			d.Policies[i] = imported
			d.Attributes[telemetry.FleetPolicy] = strings.Join(d.Policies, ",")
		default:
			return d, invalid(fmt.Errorf("template %s requires policy %q, which does not exist: create it with sluice policy set", template, name))
		}
	}
	return d, nil
}

// checkChosenGroups keeps the holder of a claim from choosing a group that grants access. A hook or a CA vouches for parameters.
func (s *Service) checkChosenGroups(who Caller, d *Device) error {
	t := d.template
	if s.GrantsAccess == nil || who.Claim == "" || t.Hook != "" || t.groups == nil || t.groups.make == nil {
		return nil
	}
	for group := range telemetry.Items(d.Attributes[telemetry.FleetGroup]) {
		if !slices.Contains(t.fixedGroups, group) && s.GrantsAccess(group) {
			return denied("group %s grants access, so a device cannot choose it: name it as a constant in the template, or add a hook", group)
		}
	}
	return nil
}
