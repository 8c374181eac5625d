package node

import (
	"strings"
	"time"

	"github.com/sluice-iot/sluice/internal/auth/jwt"
	"github.com/sluice-iot/sluice/internal/auth/webhook"
	"github.com/sluice-iot/sluice/internal/features/identity/devices"
	"github.com/sluice-iot/sluice/internal/lib/tlsfiles"
)

// MQTTAuthConfig is who vouches for devices, beside the credentials that the cluster has
// ([the order](device-authentication.md#order-of-checks)). With it, a new cluster requires device logins.
type MQTTAuthConfig struct {
	// JSON Web Tokens, sent as the password or user name.
	JWT MQTTJWTConfig `yaml:"jwt"`
	// Authentication webhook, compatible with AWS IoT custom authorizers.
	Webhook MQTTWebhookConfig `yaml:"webhook"`
}

// MQTTJWTConfig says which JSON Web Tokens are those of devices.
type MQTTJWTConfig struct {
	// File or HTTPS URL of a JWK set. It is reloaded every five minutes and when a token names an unknown key.
	Keys string `yaml:"keys" zero:"registered device keys only"`
	// File with a shared secret, which enables HS256. Add HS384 or HS512 to `algorithms` if needed. It is read at startup.
	SecretFile string `yaml:"secret_file" zero:"no HS256"`
	// Exact value of the `iss` claim. It requires `audience`, which excludes other applications' tokens.
	Issuer string `yaml:"issuer" zero:"any"`
	// Accepted audiences.
	Audience []string `yaml:"audience" zero:"any"`
	// Claim that holds the audience. Use `client_id` for Amazon Cognito access tokens.
	AudienceClaim string `yaml:"audience_claim" zero:"aud"`
	// Accepted public-key signature algorithms.
	Algorithms []string `yaml:"algorithms"`
	// Claim that holds the device ID. Dots select nested fields.
	Claim string `yaml:"claim"`
	// Maximum time from `iat`, or now, to `exp`. The connection closes when its token expires.
	LifetimeMax time.Duration `yaml:"lifetime_max" range:"1m to 8784h"`
	// Tolerated clock difference between the signer and the node.
	ClockSkew time.Duration `yaml:"clock_skew" range:"1s to 1h"`
}

// MQTTWebhookConfig is a function over HTTP.
type MQTTWebhookConfig struct {
	// HTTPS URL of the webhook. `{name}` is replaced with the authorizer that the client names.
	URL string `yaml:"url" zero:"off"`
	// Also call it for clients that send a password but name no authorizer. Their registered passwords then no longer
	// apply.
	Default bool `yaml:"default"`
	// PEM file of RSA public keys that verify token signatures before the webhook is called.
	PublicKey string `yaml:"public_key" zero:"no verification"`
	// Name of the token parameter.
	TokenKey string `yaml:"token_key"`
	// Allow plain HTTP to other hosts, which exposes passwords and permits forged responses.
	PlainHTTP bool `yaml:"plain_http"`
}

func defaultMQTTAuth() MQTTAuthConfig {
	return MQTTAuthConfig{
		JWT:     MQTTJWTConfig{Algorithms: []string{"RS256", "ES256"}, Claim: "sub", LifetimeMax: 24 * time.Hour, ClockSkew: time.Minute},
		Webhook: MQTTWebhookConfig{TokenKey: "token"},
	}
}

func (c *MQTTJWTConfig) verifier() jwt.Config {
	algorithms := c.Algorithms
	if c.SecretFile != "" {
		algorithms = append([]string{"HS256"}, algorithms...)
	}
	return jwt.Config{Issuer: c.Issuer, Audience: c.Audience, AudienceClaim: c.AudienceClaim, Keys: c.Keys, Algorithms: algorithms, SecretFile: c.SecretFile,
		Exclusive: !strings.Contains(c.Keys, "://") || c.Issuer != "" || len(c.Audience) > 0, SkewMax: c.ClockSkew, LifetimeMax: c.LifetimeMax}
}

// hasIssuer reports whether tokens can vouch for devices without a registered key.
func (c *MQTTJWTConfig) hasIssuer() bool { return c.Keys != "" || c.SecretFile != "" }

func (c *MQTTWebhookConfig) function() webhook.Config {
	return webhook.Config{URL: c.URL, PublicKey: c.PublicKey, TokenKey: c.TokenKey, PlainHTTP: c.PlainHTTP}
}

func (c *MQTTAuthConfig) validate(problem problems) {
	v := c.JWT.verifier()
	if err := v.Validate(); err != nil {
		problem("mqtt.auth.jwt", "%v", err)
	}
	if c.JWT.hasIssuer() && c.JWT.Claim == "" {
		problem("mqtt.auth.jwt.claim", "is empty: specify the claim that contains the device id, for example sub")
	}
	if !c.JWT.hasIssuer() && (c.JWT.Issuer != "" || len(c.JWT.Audience) > 0) {
		problem("mqtt.auth.jwt.keys", "is empty, so no token can be verified: specify a file or an https URL")
	}
	if c.JWT.Issuer != "" && len(c.JWT.Audience) == 0 {
		problem("mqtt.auth.jwt.audience", "is empty, so the issuer's tokens for other applications would be accepted: "+
			"specify the audience of the devices' tokens. If the issuer signs only for devices, set audience_claim to iss, and audience to the issuer")
	}
	if c.Webhook.URL != "" {
		f := c.Webhook.function()
		if err := f.Validate(); err != nil {
			problem("mqtt.auth.webhook", "%v", err)
		}
	} else if c.Webhook.Default || c.Webhook.PublicKey != "" {
		problem("mqtt.auth.webhook.url", "is empty, so the webhook is never called: specify an https URL")
	}
}

// open says what everybody may do who reaches the broker, and how to change that. ruled says that policies refuse something.
func (c *MQTTConfig) open(mode devices.Mode, ruled bool) []string {
	known := c.TLS.ClientAuth == tlsfiles.ClientAuthRequired && c.Listen == "" && c.WebSocket.Listen == ""
	switch {
	case known, mode == devices.Required, ruled && mode == devices.Off: // with policies, who has proven nothing has nothing
		return nil
	case mode == devices.Learn:
		return []string{"MQTT is open to new devices: any client can register as one. Once all devices have connected, run: sluice device logins required"}
	}
	return []string{"MQTT is open: anyone who can reach it can act as any device. To require authentication, record the devices' existing credentials (sluice device logins learn), then enforce them (sluice device logins required)"}
}

// readable says that devices log in where they can show no certificate, unless a load balancer ends their TLS.
func (c *Config) readable(mode devices.Mode) []string {
	if mode == devices.Off || c.MQTT.TLS.Listen+c.MQTT.WebSocket.TLSListen+c.Shared.Listen != "" || len(c.MQTT.ProxyFrom) > 0 {
		return nil
	}
	return []string{"MQTT has no TLS: devices cannot use mTLS, and their tokens and passwords are sent in plain text. Set mqtt.tls.listen (docs/guides/security/nodes.md)"}
}

// vouchers makes what knows devices that have no account.
func (n *node) vouchers(cfg *devices.LoginConfig) (err error) {
	c := &n.cfg.MQTT.Auth
	cfg.Tokens = devices.TokensConfig{Issuer: c.JWT.hasIssuer(), Claim: c.JWT.Claim, Skew: c.JWT.ClockSkew}
	if cfg.Tokens.Verifier, err = jwt.New(n.logger, c.JWT.verifier()); err != nil {
		return err
	}
	if c.Webhook.URL != "" {
		cfg.Function.Always = c.Webhook.Default
		cfg.Function.Function, err = webhook.New(n.logger, c.Webhook.function())
	}
	return err
}
