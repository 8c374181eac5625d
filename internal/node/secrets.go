package node

import (
	"net/url"
	"slices"
	"strings"

	"github.com/sluice-iot/sluice/store/postgres"
)

// Hidden stands for a secret that is set.
const Hidden = "(hidden)"

// HideSecrets makes the configuration one that can be shown.
func (c *Config) HideSecrets() {
	if c.Cluster.Secret != "" {
		c.Cluster.Secret = Hidden
	}
	if c.Cluster.OtherSecret != "" {
		c.Cluster.OtherSecret = Hidden
	}
	for _, token := range []*string{&c.HTTP.Auth.AdminToken, &c.HTTP.Auth.ViewerToken, &c.HTTP.Auth.OIDC.ClientSecret} {
		if *token != "" {
			*token = Hidden
		}
	}
	if c.Bucket.SecretKey != "" {
		c.Bucket.SecretKey = Hidden
	}
	if c.Archive.SecretKey != "" {
		c.Archive.SecretKey = Hidden
	}
	if c.Firmware.Bucket.SecretKey != "" {
		c.Firmware.Bucket.SecretKey = Hidden
	}
	if c.WAL.Encryption.Key != "" {
		c.WAL.Encryption.Key = Hidden
	}
	if c.Alerts.Webhook.Secret != "" {
		c.Alerts.Webhook.Secret = Hidden
	}
	if c.Store.Database != "" {
		c.Store.Database = postgres.Redact(c.Store.Database)
	}
	c.Trace.Headers = slices.Clone(c.Trace.Headers)
	for i, h := range c.Trace.Headers {
		c.Trace.Headers[i] = Hidden
		if name, _, ok := strings.Cut(h, "="); ok {
			c.Trace.Headers[i] = name + "=" + Hidden
		}
	}
	c.Trace.Endpoint, c.Errors.DSN = hidePath(c.Trace.Endpoint), hidePath(c.Errors.DSN)
	c.Alerts.Webhook.URL = hidePath(c.Alerts.Webhook.URL)
	c.MQTT.Auth.Webhook.URL = hidePath(c.MQTT.Auth.Webhook.URL)
	c.Bucket.Endpoint = hidePath(c.Bucket.Endpoint)
	c.Archive.Endpoint = hidePath(c.Archive.Endpoint)
	c.Firmware.Bucket.Endpoint = hidePath(c.Firmware.Bucket.Endpoint)
}

// secrets are the texts that HideSecrets hides, whole and in the parts that may stand alone.
func (c *Config) secrets() (out []string) {
	shown := *c
	shown.HideSecrets()
	hidden := valuesOf(&shown)
	for key, v := range valuesOf(c) {
		text, ok := v.Interface().(string)
		if !ok || text == hidden[key].String() {
			continue
		}
		out = append(out, text)
		if u, err := url.Parse(text); err == nil && u.Host != "" {
			password, set := u.User.Password()
			if !set {
				password = u.User.Username()
			}
			out = append(out, password, u.Query().Get("password"))
		}
	}
	for _, h := range c.Trace.Headers {
		_, value, _ := strings.Cut(h, "=")
		out = append(out, value, value[strings.LastIndexByte(value, ' ')+1:])
	}
	return out
}

// hidePath leaves the host of a URL. Chat services give out URLs whose path is the secret.
func hidePath(text string) string {
	u, err := url.Parse(text)
	switch {
	case text == "":
		return ""
	case err != nil || u.Host == "":
		return Hidden
	case u.User == nil && u.RawQuery == "" && u.Fragment == "" && (u.Path == "" || u.Path == "/"):
		return text
	}
	return u.Scheme + "://" + u.Host + "/" + Hidden
}
