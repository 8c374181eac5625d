package node

import (
	"strings"
	"time"

	"github.com/sluice-iot/sluice/auth/devices"
	"github.com/sluice-iot/sluice/auth/jwt"
	"github.com/sluice-iot/sluice/auth/webhook"
	"github.com/sluice-iot/sluice/internal/tlsfiles"
)

// MQTTAuthConfig is who vouches for devices, beside the credentials that the cluster has
// ([the order](../security/devices.md#what-counts)). It counts once `sluice device logins` is on.
type MQTTAuthConfig struct {
	// JSON Web Tokens, which devices give as their password, or as the user name.
	JWT MQTTJWTConfig `yaml:"jwt"`
	// A function that says over HTTP who a client is and what it may do, as the custom authorisers of AWS IoT Core do.
	Webhook MQTTWebhookConfig `yaml:"webhook"`
}

// MQTTJWTConfig says which JSON Web Tokens are those of devices.
type MQTTJWTConfig struct {
	// Public keys as a JWK set: a file, or an https URL. They are read again every five minutes, and when a token names a
	// new one.
	Keys string `yaml:"keys" zero:"only devices with a public key of their own have JWT"`
	// The claim `iss`, to the letter. With keys from a URL, set this or `audience`: they may sign for others, too.
	Issuer string `yaml:"issuer" zero:"any"`
	// One of these must be in the claim that `audience_claim` names.
	Audience []string `yaml:"audience" zero:"any"`
	// The claim that holds the audience. Access tokens of Amazon Cognito have it in `client_id`.
	AudienceClaim string `yaml:"audience_claim" zero:"aud"`
	// Algorithms that may sign, all with a public key.
	Algorithms []string `yaml:"algorithms"`
	// The claim that is the device id. Dots lead into objects.
	Claim string `yaml:"claim"`
	// The longest time from `iat`, or from now, to `exp`. A connection ends with its token.
	LifetimeMax time.Duration `yaml:"lifetime_max" range:"1m to 8784h"`
	// How far the clocks of whoever signs, devices maybe, and of the node may be apart.
	ClockSkew time.Duration `yaml:"clock_skew" range:"1s to 1h"`
}

// MQTTWebhookConfig is a function over HTTP.
type MQTTWebhookConfig struct {
	// https URL. `{name}` in it stands for the authoriser that a client names.
	URL string `yaml:"url" zero:"nobody is asked"`
	// Ask it about clients, too, that name no authoriser and give a password: it is that of an account no more.
	Default bool `yaml:"default"`
	// PEM file with the public RSA keys that sign tokens. Others are refused without asking.
	PublicKey string `yaml:"public_key" zero:"signatures are not looked at"`
	// Name of the parameter that has the token.
	TokenKey string `yaml:"token_key"`
	// Allows http to other machines, where anybody on the way reads passwords and can let clients in.
	PlainHTTP bool `yaml:"plain_http"`
}

func defaultMQTTAuth() MQTTAuthConfig {
	return MQTTAuthConfig{
		JWT:     MQTTJWTConfig{Algorithms: []string{"RS256", "ES256"}, Claim: "sub", LifetimeMax: 24 * time.Hour, ClockSkew: time.Minute},
		Webhook: MQTTWebhookConfig{TokenKey: "token"},
	}
}

func (c *MQTTJWTConfig) verifier() jwt.Config {
	return jwt.Config{Issuer: c.Issuer, Audience: c.Audience, AudienceClaim: c.AudienceClaim, Keys: c.Keys, Algorithms: c.Algorithms,
		Exclusive: !strings.Contains(c.Keys, "://") || c.Issuer != "" || len(c.Audience) > 0, SkewMax: c.ClockSkew, LifetimeMax: c.LifetimeMax}
}

func (c *MQTTWebhookConfig) function() webhook.Config {
	return webhook.Config{URL: c.URL, PublicKey: c.PublicKey, TokenKey: c.TokenKey, PlainHTTP: c.PlainHTTP}
}

func (c *MQTTAuthConfig) validate(problem problems) {
	v := c.JWT.verifier()
	if err := v.Validate(); err != nil {
		problem("mqtt.auth.jwt", "%v", err)
	}
	if c.JWT.Keys != "" && c.JWT.Claim == "" {
		problem("mqtt.auth.jwt.claim", "is empty: name the claim that is the device id, sub for example")
	}
	if c.JWT.Keys == "" && (c.JWT.Issuer != "" || len(c.JWT.Audience) > 0) {
		problem("mqtt.auth.jwt.keys", "is empty, so that no token counts: name a file or an https URL")
	}
	if c.Webhook.URL != "" {
		f := c.Webhook.function()
		if err := f.Validate(); err != nil {
			problem("mqtt.auth.webhook", "%v", err)
		}
	} else if c.Webhook.Default || c.Webhook.PublicKey != "" {
		problem("mqtt.auth.webhook.url", "is empty, so that nobody is asked: name an https URL")
	}
}

// open says what everybody may do who reaches the broker, and how to change that. ruled says that policies refuse something.
func (c *MQTTConfig) open(mode devices.Mode, ruled bool) []string {
	known := c.TLS.ClientAuth == tlsfiles.ClientAuthRequired && c.Listen == "" && c.WebSocket.Listen == ""
	switch {
	case known, mode == devices.Required, ruled && mode == devices.Off: // with policies, who has proven nothing has nothing
		return nil
	case mode == devices.Learn:
		return []string{"MQTT is open to devices that are new, whoever connects as one. Once all have come: sluice device logins required"}
	}
	return []string{"MQTT is open: whoever reaches it can be any device. To close it, let the devices show what they have (sluice device logins learn), then ask for it (sluice device logins required)"}
}

// readable says that devices log in where they can show no certificate, unless a load balancer ends their TLS.
func (c *Config) readable(mode devices.Mode) []string {
	if mode == devices.Off || c.MQTT.TLS.Listen+c.MQTT.WebSocket.TLSListen+c.Shared.Listen != "" || len(c.MQTT.ProxyFrom) > 0 {
		return nil
	}
	return []string{"MQTT has no TLS: devices cannot show certificates, and whoever is on the way reads their tokens and passwords. Set mqtt.tls.listen (docs/security/nodes.md)"}
}

// vouchers makes what knows devices that have no account.
func (n *node) vouchers(cfg *devices.LoginConfig) (err error) {
	c := &n.cfg.MQTT.Auth
	cfg.Tokens = devices.TokensConfig{Issuer: c.JWT.Keys != "", Claim: c.JWT.Claim, Skew: c.JWT.ClockSkew}
	if cfg.Tokens.Verifier, err = jwt.New(n.logger, c.JWT.verifier()); err != nil {
		return err
	}
	if c.Webhook.URL != "" {
		cfg.Function.Always = c.Webhook.Default
		cfg.Function.Function, err = webhook.New(n.logger, c.Webhook.function())
	}
	return err
}
