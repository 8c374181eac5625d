package node

import (
	"fmt"
	"slices"
	"strings"

	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/broker"
	"github.com/sluice-iot/sluice/internal/auth/httpauth"
	"github.com/sluice-iot/sluice/internal/auth/jwt"
	"github.com/sluice-iot/sluice/internal/auth/webhook"
	"github.com/sluice-iot/sluice/internal/control/limits"
	"github.com/sluice-iot/sluice/internal/lib/tlsfiles"
	"github.com/sluice-iot/sluice/shard/device/credentials"
)

// The sections of limits.Access, which are also the prefixes of their keys.
const (
	sectionCertificates = "http.auth"
	sectionHTTPJWT      = "http.auth.jwt"
	sectionOIDC         = "http.auth.oidc"
	sectionMQTTTLS      = "mqtt.tls"
	sectionMQTTJWT      = "mqtt.auth.jwt"
	sectionWebhook      = "mqtt.auth.webhook"
)

// trustKeys say whom a section trusts. They need a node's own files, secrets or listeners, so a node that differs in them cannot follow
// the cluster, and refuses such logins instead.
var trustKeys = map[string][]string{
	sectionHTTPJWT: {"issuer", "audience", "audience_claim", "keys", "algorithms"},
	sectionOIDC:    {"issuer", "client_id"},
	sectionMQTTTLS: {"client_auth", "identity"},
	sectionMQTTJWT: {"issuer", "audience", "audience_claim", "keys", "algorithms", "claim"},
	sectionWebhook: {"url", "default", "public_key"},
}

// mappingKeys give roles and groups. Every node follows the values in force.
var mappingKeys = map[string][]string{
	sectionCertificates: {"certificates"},
	sectionHTTPJWT:      {"claim", "roles", "groups_claim", "groups"},
	sectionOIDC:         {"claim", "roles", "groups_claim", "groups"},
}

// access returns the keys that grant access, without secrets.
func (c *Config) access() limits.Access {
	shown := *c
	shown.HideSecrets()
	values := valuesOf(&shown)
	access := limits.Access{}
	for _, name := range []string{sectionCertificates, sectionHTTPJWT, sectionOIDC, sectionMQTTTLS, sectionMQTTJWT, sectionWebhook} {
		access[name] = limits.Section{}
		for _, key := range slices.Concat(trustKeys[name], mappingKeys[name]) {
			text := fmt.Sprint(values[name+"."+key].Interface())
			if list, ok := values[name+"."+key].Interface().([]string); ok {
				text = joinList(list)
			}
			if (key == "keys" || key == "public_key") && text != "" && !strings.Contains(text, "://") {
				text = "(a file)" // its path may differ between machines
			}
			access[name][name+"."+key] = text
		}
	}
	return access
}

// The items of a list may contain commas, as the distinguished names of LDAP groups do.
var (
	escapeItem   = strings.NewReplacer("%", "%25", ",", "%2C")
	unescapeItem = strings.NewReplacer("%25", "%", "%2C", ",")
)

func joinList(list []string) string {
	items := make([]string, len(list))
	for i, item := range list {
		items[i] = escapeItem.Replace(item)
	}
	return strings.Join(items, ",")
}

func splitList(text string) (list []string) {
	for item := range strings.SplitSeq(text, ",") {
		if item != "" {
			list = append(list, unescapeItem.Replace(item))
		}
	}
	return list
}

// checkTrust returns an error if this node trusts others than the cluster does.
func (n *node) checkTrust(section string) error {
	for _, key := range trustKeys[section] {
		if n.granting.Differs(section, section+"."+key) != "" {
			return fmt.Errorf("the %s.%s of node %s is not in force: use another node, and see sluice cluster config", section, key, n.cfg.Node.ID)
		}
	}
	return nil
}

// mappingInForce returns own, unless the cluster has other values.
func (n *node) mappingInForce(section string, own *httpauth.ClaimMapping) *httpauth.ClaimMapping {
	if !slices.ContainsFunc(mappingKeys[section], func(key string) bool { return n.granting.Differs(section, section+"."+key) != "" }) {
		return own
	}
	values := n.granting.Section(section)
	value := func(key string) string { return values[section+"."+key] }
	mapping, err := claimMapping(value("claim"), splitList(value("roles")), value("groups_claim"), splitList(value("groups")), own.NameClaims)
	if err != nil { // the nodes that have declared it have validated it
		return &httpauth.ClaimMapping{}
	}
	return mapping
}

// certificatesInForce returns own, unless the cluster has other values.
func (n *node) certificatesInForce(own map[string]rbac.Role) map[string]rbac.Role {
	const key = sectionCertificates + ".certificates"
	if n.granting.Differs(sectionCertificates, key) == "" {
		return own
	}
	roles, _ := grants(splitList(n.granting.Section(sectionCertificates)[key])) // an invalid list grants nothing
	return roles
}

// checkDeviceTrust refuses the logins that this node would judge differently from the cluster.
func (n *node) checkDeviceTrust(c *broker.Credentials) error {
	password := string(c.Password)
	isJWT := jwt.Is(password) || jwt.Is(c.Username)
	if err := n.checkTrust(sectionMQTTJWT); err != nil && isJWT {
		return err
	}
	if err := n.checkTrust(sectionWebhook); err != nil {
		always := n.cfg.MQTT.Auth.Webhook.Default || n.granting.Section(sectionWebhook)[sectionWebhook+".default"] == "true"
		ask := webhook.Login{Client: c.Client, User: c.Username, Password: c.Password, Request: c.Request}
		if ask.Named() || always && password != "" && !credentials.IsToken(password) && !isJWT {
			return err
		}
	}
	if err := n.checkTrust(sectionMQTTTLS); err != nil && c.TLS != nil {
		inForce := tlsfiles.ClientAuth(n.granting.Section(sectionMQTTTLS)[sectionMQTTTLS+".client_auth"])
		stricter := inForce == tlsfiles.ClientAuthOptional && n.cfg.MQTT.TLS.ClientAuth == tlsfiles.ClientAuthRequired
		if stricter && n.granting.Differs(sectionMQTTTLS, sectionMQTTTLS+".identity") == "" {
			return nil
		}
		if inForce == tlsfiles.ClientAuthRequired || len(c.TLS.PeerCertificates) > 0 {
			return err
		}
	}
	return nil
}
