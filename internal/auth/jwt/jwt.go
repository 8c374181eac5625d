// Package jwt verifies JSON Web Tokens of one issuer: those that OpenID Connect providers give to people and programs,
// and those that a company makes for its devices.
//
// A token counts if one of the named algorithms and a key of the issuer have signed it, it is from that issuer and for
// this audience, and has not expired. The keys come from a file or an https URL. [Verifier.Run] reads them again every
// few minutes, and at once when a token names a key that is not known, but not more often than every [refreshMin]. Keys
// that cannot be read leave the last ones in force, and are an alarm.
//
// Verify and Troubles may be called from any goroutine. Run owns the reading.
//
//	v, err := jwt.New(logger, jwt.Config{Issuer: "https://id.example.net", Audience: []string{"sluice"}, Keys: "https://id.example.net/keys"})
//	go v.Run(ctx)
//	claims, err := v.Verify(ctx, text, clock.Now())
package jwt

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
)

// Config says whose tokens count.
type Config struct {
	Issuer   string   // the claim iss, to the letter
	Audience []string // one of them must be in aud
	// AudienceClaim names the claim that is compared with Audience; "" is aud. Access tokens of Amazon Cognito have client_id.
	AudienceClaim string
	Keys          string   // path or https URL of a JWK set; with Exclusive it may be "", for VerifyOwn alone
	Algorithms    []string // that may sign; see Algorithms
	// Exclusive says that the keys sign for this purpose alone. Then an empty Issuer or Audience is not looked at.
	Exclusive   bool
	SkewMax     time.Duration // how far the issuer's clock may be from this one; 0 is a minute
	LifetimeMax time.Duration // from iat, or else from now, to exp; 0 is no limit
	// SecretFile has the secret for HS256, HS384 and HS512, which Algorithms may then name. It is read once.
	SecretFile string
}

// Algorithms are those that can be named. With none of them can a token be made of what is public.
var Algorithms = []string{"RS256", "RS384", "RS512", "PS256", "PS384", "PS512", "ES256", "ES384", "ES512", "EdDSA"}

// Validate returns every problem.
func (c *Config) Validate() error {
	var errs []error
	if !c.Exclusive && (c.Issuer == "" || len(c.Audience) == 0) || slices.Contains(c.Audience, "") || c.Keys == "" && !c.Exclusive || len(c.Algorithms) == 0 {
		errs = append(errs, errors.New("is incomplete: set issuer, audience, keys and algorithms"))
	}
	for _, a := range c.Algorithms {
		if !slices.Contains(Algorithms, a) && !(usesSecret(a) && c.SecretFile != "") {
			errs = append(errs, fmt.Errorf("algorithm %q is not supported: use any of %s", a, strings.Join(Algorithms, ", ")))
		}
	}
	if strings.Contains(c.Keys, "://") && !strings.HasPrefix(c.Keys, "https://") {
		errs = append(errs, errors.New("keys must be an https URL or a file: otherwise they could be replaced in transit"))
	}
	return errors.Join(errs...)
}

var (
	// ErrUnknown is for what is no token of the issuer. Who shows it learns no more than that.
	ErrUnknown = errors.New("the token has an untrusted issuer or an invalid signature")
	// ErrNoKeys is for a node that has not been able to read the keys yet.
	ErrNoKeys = errors.New("this node has not loaded the issuer's keys yet, see sluice status")
)

const (
	skewMax = time.Minute // unless the configuration has another one
	// bytesMax is what fits into a header, with room for others.
	bytesMax = 32 << 10
)

// Claims are what a token says about its owner.
type Claims map[string]any

// Subject is whom the issuer means.
func (c Claims) Subject() string { s, _ := c["sub"].(string); return s }

// Text is the value of a claim that is one text; "" if it is none.
func (c Claims) Text(name string) string { s, _ := c.value(name).(string); return s }

// Expiry is the end of the token, as its issuer has set it.
func (c Claims) Expiry() time.Time {
	seconds, _ := c["exp"].(float64) // it was checked
	return time.Unix(int64(seconds), 0)
}

// value is that of a claim. Dots lead into objects, unless a name itself has them, as client IDs in Keycloak can.
func (c Claims) value(name string) any {
	if value, ok := c[name]; ok {
		return value
	}
	for i := range len(name) {
		if inner, ok := c[name[:i]].(map[string]any); ok && name[i] == '.' {
			if value := Claims(inner).value(name[i+1:]); value != nil {
				return value
			}
		}
	}
	return nil
}

// Texts are the values of a claim: one, or a list. Only the claims scope and scp are lists of words (RFC 8693, section 4.2):
// a group named "former admins" is not the group "admins".
func (c Claims) Texts(name string) []string {
	if words, ok := c.value(name).(string); ok && (name == "scope" || name == "scp") {
		return append(strings.Fields(words), words)
	}
	return c.list(name)
}

// list is Texts without the splitting into words.
func (c Claims) list(name string) (out []string) {
	switch v := c.value(name).(type) {
	case string:
		return []string{v}
	case []any:
		for _, one := range v {
			if s, ok := one.(string); ok {
				out = append(out, s)
			}
		}
	}
	return out
}

// Is reports whether a text has the form of a signed token.
func Is(text string) bool {
	return strings.HasPrefix(text, "eyJ") && strings.Count(text, ".") == 2 // {" in base64
}

// Verifier knows the keys of an issuer.
type Verifier struct {
	cfg        Config
	algorithms []jose.SignatureAlgorithm
	keys       *keys
	secret     []jose.JSONWebKey
}

// New prepares a verifier. It has no keys before Run.
func New(logger *slog.Logger, cfg Config) (*Verifier, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	if cfg.SkewMax == 0 {
		cfg.SkewMax = skewMax
	}
	v := &Verifier{cfg: cfg}
	if cfg.Keys != "" {
		v.keys = newKeys(logger, cfg.Keys)
	}
	if cfg.SecretFile != "" {
		var err error
		if v.secret, err = readSecret(logger, cfg.SecretFile); err != nil {
			return nil, err
		}
	}
	for _, a := range cfg.Algorithms {
		v.algorithms = append(v.algorithms, jose.SignatureAlgorithm(a))
	}
	return v, nil
}

// Run keeps the keys up to date until ctx ends.
func (v *Verifier) Run(ctx context.Context) {
	if v.keys != nil {
		v.keys.run(ctx)
	}
}

// Troubles say why the keys are not up to date.
func (v *Verifier) Troubles() []string {
	if v.keys == nil {
		return nil
	}
	return v.keys.troubles()
}

// Verify returns the claims of a token. It waits when new keys have to be read first. The error is ErrUnknown,
// ErrNoKeys, or tells what is wrong with a token that the issuer has signed, which its owner may know.
func (v *Verifier) Verify(ctx context.Context, text string, now time.Time) (Claims, error) {
	token, err := v.parse(text)
	if err != nil {
		return nil, ErrUnknown
	}
	keys := v.secret
	if header := token.Headers[0]; !usesSecret(header.Algorithm) {
		if v.keys == nil {
			return nil, ErrUnknown
		}
		if keys = v.keys.of(ctx, header.KeyID); !v.keys.any() {
			return nil, ErrNoKeys
		}
	}
	known, all, signed := signedBy(token, keys)
	if !signed || known.Issuer != v.cfg.Issuer && !(v.cfg.Exclusive && v.cfg.Issuer == "") {
		return nil, ErrUnknown
	}
	if name := v.cfg.AudienceClaim; name != "" && name != "aud" {
		known.Audience = all.list(name)
	}
	if err := v.inTime(known, v.cfg.Audience, now); err != nil {
		return nil, err
	}
	return all, nil
}

// VerifyOwn returns the claims of a token that its owner has signed, with a key that is for this alone. Issuer and
// audience do not matter then. The errors are those of Verify.
func (v *Verifier) VerifyOwn(key any, text string, now time.Time) (Claims, error) {
	token, err := v.parse(text)
	if err != nil {
		return nil, err
	}
	known, all, signed := signedBy(token, []jose.JSONWebKey{{Key: key}})
	if !signed {
		return nil, ErrUnknown
	}
	if err := v.inTime(known, nil, now); err != nil {
		return nil, err
	}
	return all, nil
}

func (v *Verifier) parse(text string) (*jwt.JSONWebToken, error) {
	if len(text) > bytesMax {
		return nil, ErrUnknown
	}
	token, err := jwt.ParseSigned(text, v.algorithms)
	if err != nil || len(token.Headers) != 1 {
		return nil, ErrUnknown
	}
	return token, nil
}

// signedBy looks for the key that has signed a token.
func signedBy(token *jwt.JSONWebToken, keys []jose.JSONWebKey) (known jwt.Claims, all Claims, ok bool) {
	for _, key := range keys {
		if key.Algorithm != "" && key.Algorithm != token.Headers[0].Algorithm || key.Use != "" && key.Use != "sig" {
			continue
		}
		if token.Claims(key.Key, &known, &all) == nil {
			return known, all, true
		}
	}
	return known, nil, false
}

// inTime says what is wrong with a token that is signed.
func (v *Verifier) inTime(known jwt.Claims, audience []string, now time.Time) error {
	if known.Expiry == nil {
		return errors.New("the token never expires: the exp claim is required")
	}
	err := known.ValidateWithLeeway(jwt.Expected{AnyAudience: audience, Time: now}, v.cfg.SkewMax)
	switch {
	case errors.Is(err, jwt.ErrInvalidAudience):
		return fmt.Errorf("the token's audience is %q, not %q: request a token for that audience", []string(known.Audience), audience)
	case errors.Is(err, jwt.ErrExpired):
		return fmt.Errorf("the token expired at %s: log in again", known.Expiry.Time().UTC().Format(time.RFC3339))
	case err != nil:
		return fmt.Errorf("the token is not valid yet: the clocks of the issuer and this node differ by more than %v", v.cfg.SkewMax)
	}
	since := now
	if known.IssuedAt != nil {
		since = known.IssuedAt.Time()
	}
	if lives := known.Expiry.Time().Sub(since); v.cfg.LifetimeMax > 0 && lives > v.cfg.LifetimeMax+v.cfg.SkewMax {
		return fmt.Errorf("the token is valid for %v, but the limit is %v: issue it with an earlier exp", lives.Round(time.Second), v.cfg.LifetimeMax)
	}
	return nil
}
