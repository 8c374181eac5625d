package devices

import (
	"cmp"
	"context"
	"crypto/sha256"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/broker"
	"github.com/sluice-iot/sluice/internal/auth/jwt"
	"github.com/sluice-iot/sluice/internal/auth/policy"
	"github.com/sluice-iot/sluice/internal/auth/webhook"
	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/credentials"
	"github.com/sluice-iot/sluice/telemetry"
)

// TokensConfig says which JSON Web Tokens are those of devices.
type TokensConfig struct {
	Verifier *jwt.Verifier // nil: none are
	Issuer   bool          // it has keys of somebody who vouches for devices
	Claim    string        // that has the device id
	Skew     time.Duration // how long they count after their end: clocks differ
}

// FunctionConfig says who is asked over HTTP.
type FunctionConfig struct {
	*webhook.Function      // nil: nobody
	Always            bool // also about passwords of clients that name no authoriser
}

// keyOf tells one secret from others.
func keyOf(secret string) uint64 { return credentials.Digest(sha256.Sum256([]byte(secret))).Key() }

// token reads who a client is by a JWT: its issuer vouches for it, or the device has signed it.
func (l *Login) token(ctx context.Context, c *broker.Credentials, w *claim, text string) error {
	claims, err := l.cfg.Tokens.Verifier.Verify(ctx, text, clock.Now())
	if errors.Is(err, jwt.ErrUnknown) || errors.Is(err, jwt.ErrNoKeys) {
		own, ownErr := l.signed(ctx, c, text)
		if own != nil {
			// The connection has the key of the credential, so that it ends when that is revoked.
			w.device, w.vouched, w.proof.Vouched = own.device, "its JWT", false
			w.proof.Shown = append(w.proof.Shown, own.key)
			w.terms = &broker.Terms{Until: own.until.Add(l.cfg.Tokens.Skew)}
			return nil
		}
		if ownErr != nil {
			return ownErr
		}
	}
	switch {
	case errors.Is(err, jwt.ErrNoKeys):
		return refuse(err.Error(), "", "see sluice status").as(broker.ErrUnavailable)
	case errors.Is(err, jwt.ErrUnknown) && l.Mode() == Learn && !l.cfg.Tokens.Issuer:
		return nil // nothing that could be learned: tomorrow it has another one
	case errors.Is(err, jwt.ErrUnknown):
		return refuse("the JWT is not signed with a key in mqtt.auth.jwt.keys or the registered key of "+deviceOf(c)+", or its issuer or algorithm does not match", "",
			"register its key: sluice device register "+shell(deviceOf(c))+" --public-key FILE; or check the token against mqtt.auth.jwt")
	case err != nil: // it is signed: whoever has it may know
		return refuse(err.Error(), err.Error(), "create a new token for the device")
	}
	if w.device = claims.Text(l.cfg.Tokens.Claim); !telemetry.ValidDeviceID(w.device) {
		return refuse(fmt.Sprintf("JWT claim %s is %.150q, which is not a valid device id", l.cfg.Tokens.Claim, w.device), "", "put the device id in that claim, or set another claim in mqtt.auth.jwt.claim")
	}
	w.proof.Vouched, w.vouched, w.key = true, "its JWT", keyOf(text)
	w.terms = &broker.Terms{Until: claims.Expiry().Add(l.cfg.Tokens.Skew)}
	return nil
}

// ownToken is a JWT that a device has signed.
type ownToken struct {
	device string
	key    credentials.Shown
	until  time.Time
}

// deviceOf is the device that a client id names, or the user name of who has none. That of Google's IoT Core was a path.
func deviceOf(c *broker.Credentials) string {
	name := cmp.Or(c.Client, c.Username)
	return name[strings.LastIndexByte(name, '/')+1:]
}

// signed looks whether the device of the client id has signed a JWT; nil if not. It costs a question to its shard.
func (l *Login) signed(ctx context.Context, c *broker.Credentials, text string) (*ownToken, error) {
	id := deviceOf(c)
	if !telemetry.ValidDeviceID(id) {
		return nil, nil
	}
	a, err := l.Account(ctx, id)
	if err != nil {
		if errors.Is(err, device.ErrNotFound) {
			err = nil
		}
		return nil, err
	}
	for i := range a.Credentials {
		x := &a.Credentials[i]
		if x.Method != credentials.PublicKey {
			continue
		}
		key, err := x509.ParsePKIXPublicKey(x.Key)
		if err != nil {
			return nil, fmt.Errorf("public key of device %s: %w", id, err)
		}
		switch claims, err := l.cfg.Tokens.Verifier.VerifyOwn(key, text, clock.Now()); {
		case err == nil:
			return &ownToken{id, credentials.Shown{Method: x.Method, Digest: sha256.Sum256(x.Key)}, claims.Expiry()}, nil
		case !errors.Is(err, jwt.ErrUnknown):
			return nil, refuse(err.Error(), err.Error(), "create a new token for the device")
		}
	}
	return nil, nil
}

// function asks over HTTP who a client is. It vouches for client ids that its policies name. Without policies, it
// says which device the client is, and what the cluster allows to that one counts.
func (l *Login) function(ctx context.Context, c *broker.Credentials, ask *webhook.Login) (broker.Identity, error) {
	if c.Assigned {
		ask.Client = ""
	}
	if c.TLS != nil {
		ask.TLS, ask.ServerName = true, c.TLS.ServerName
	}
	if c.Refused {
		return broker.Identity{}, refuse("the webhook accepted the client, but its client id belongs to a registered device", "", "make the webhook return that id as principalId, or connect with another client id")
	}
	answer, err := l.cfg.Function.Ask(ctx, ask)
	switch {
	case errors.Is(err, webhook.ErrAway):
		return broker.Identity{}, refuse(err.Error(), "", "see mqtt.auth.webhook").as(broker.ErrUnavailable)
	case errors.Is(err, webhook.ErrSignature):
		return broker.Identity{}, refuse(err.Error(), "", "sign the token with the private key matching mqtt.auth.webhook.public_key")
	case err != nil:
		return broker.Identity{}, refuse(err.Error(), "", "contact the operator of the webhook")
	}
	id := broker.Identity{Name: c.Client, Key: keyOf(c.Username + "\x00" + string(c.Password)), Proof: claimless(), Terms: &broker.Terms{Until: clock.Wall(answer.Until)}}
	if answer.Policies == nil || c.Assigned {
		id.Name = answer.Principal
	}
	if answer.Policies != nil {
		if id.Terms.Policies, err = translated(answer.Policies); err != nil {
			return broker.Identity{}, refuse("the policies returned by the webhook cannot be translated: "+err.Error(), "", "remove the unsupported parts from the webhook's response")
		}
	}
	if answer.Principal == c.Client {
		id.Proof = string((&credentials.Proof{Vouched: true}).Append(nil))
	}
	if id.Name != c.Client && telemetry.ValidDeviceID(id.Name) { // no CONNECT asks its shard
		verdict, err := l.judge(ctx, id.Name, &credentials.Proof{Vouched: true})
		if err != nil {
			return broker.Identity{}, err
		}
		if verdict != credentials.Accepted {
			return broker.Identity{}, refuse(fmt.Sprintf("the webhook identified the client as device %s, which is not allowed to log in", id.Name), "", "see sluice device credentials "+id.Name)
		}
	}
	return id, nil
}

func translated(documents []json.RawMessage) ([]string, error) {
	out := []string{}
	for _, d := range documents {
		var quoted string
		if json.Unmarshal(d, &quoted) == nil {
			d = json.RawMessage(quoted)
		}
		text, _, err := policy.FromAWS(d, false, false)
		if err != nil {
			return nil, err
		}
		out = append(out, text)
	}
	return out, nil
}
