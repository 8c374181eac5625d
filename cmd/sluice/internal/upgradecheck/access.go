package upgradecheck

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/lib/feature"
)

// configuredHint is needed because version 1.3 reports a default and an explicit value alike.
const configuredHint = " If the files have that setting, or the nodes listen only on loopback, add --configured-open."

// oldNodes has the values of the nodes that do not run this release yet. The others have passed these checks at their start.
type oldNodes struct {
	nodes []v1.Node
	keys  []v1.ConfigurationKey
}

func (o oldNodes) key(name string) v1.ConfigurationKey {
	if i := slices.IndexFunc(o.keys, func(k v1.ConfigurationKey) bool { return k.Key == name }); i >= 0 {
		return o.keys[i]
	}
	return v1.ConfigurationKey{}
}

func (o oldNodes) value(n v1.Node, name string) string {
	key := o.key(name)
	if own, differs := key.Differs[string(n.ID)]; differs {
		return own
	}
	return key.Value
}

func (o oldNodes) setsAny(n v1.Node, names ...string) bool {
	return slices.ContainsFunc(names, func(name string) bool { return o.value(n, name) != "" })
}

func (o oldNodes) where(affected func(v1.Node) bool) (names []string) {
	for _, n := range o.nodes {
		if affected(n) {
			names = append(names, string(n.ID))
		}
	}
	return names
}

func onNetwork(advertised string) bool {
	host, _, err := net.SplitHostPort(advertised)
	ip, _ := netip.ParseAddr(host)
	return err == nil && host != "localhost" && !ip.IsLoopback()
}

// checkAccess finds the nodes that would refuse to start because they are open by default, or a protection is incomplete.
func (c *checker) checkAccess(ctx context.Context) error {
	old := oldNodes{nodes: slices.DeleteFunc(slices.Clone(c.status.Nodes), func(n v1.Node) bool { return n.FeatureLevel >= feature.Version14 })}
	if len(old.nodes) == 0 || c.status.FeatureLevel >= feature.Version14 {
		return nil
	}
	configuration, err := c.client.Configuration(ctx)
	if err != nil {
		return fmt.Errorf("read the configuration: %w", err)
	}
	old.keys = configuration.Keys
	security, err := c.client.Security(ctx)
	if err != nil {
		return fmt.Errorf("read the security state: %w", err)
	}
	if !c.ConfiguredOpen {
		c.checkOpenAPI(old, security)
		c.checkOpenDevices(old, security)
	}
	noAudience := old.where(func(n v1.Node) bool {
		return old.setsAny(n, "mqtt.auth.jwt.issuer") && !old.setsAny(n, "mqtt.auth.jwt.audience")
	})
	if len(noAudience) > 0 {
		c.add(Stop, "access", noAudience, "These nodes will refuse to start, because mqtt.auth.jwt.issuer requires an audience. "+
			"Set mqtt.auth.jwt.audience to that of the devices' tokens, and restart the nodes.", "")
	}
	return nil
}

func (c *checker) checkOpenAPI(old oldNodes, security v1.Security) {
	const key = "http.auth.anonymous"
	declared := old.key(key).Replicated && security.Anonymous == rbac.Admin // no other limit is admin
	if declared || security.Anonymous == rbac.None {
		return
	}
	open := func(n v1.Node) bool { return old.value(n, key) == string(rbac.Admin) }
	refusing := old.where(func(n v1.Node) bool {
		return open(n) && (onNetwork(n.HTTP) || old.setsAny(n, "http.auth.oidc.issuer", "http.auth.jwt.issuer", "http.auth.certificates"))
	})
	if len(refusing) > 0 {
		c.add(Stop, "access", refusing, "These nodes will refuse to start if their API is open only by default. "+
			"Either close the cluster, or keep it open with http.auth.anonymous: "+string(security.Anonymous)+" on every node."+configuredHint,
			"sluice cluster security close")
	} else if local := old.where(open); len(local) > 0 {
		c.add(Review, "access", local, "Without http.auth.anonymous, requests through a proxy or under another host name will need a token. "+
			"A node with a static token, or with a listener on 0.0.0.0 as in a container, will refuse to start. "+
			"That also applies to MQTT and CoAP while device logins are off, unless cluster.init_closed is false.",
			"sluice config validate FILE")
	}
}

func (c *checker) checkOpenDevices(old oldNodes, security v1.Security) {
	refusing := old.where(func(n v1.Node) bool {
		return onNetwork(n.MQTT) || old.setsAny(n, "mqtt.auth.jwt.keys", "mqtt.auth.webhook.url")
	})
	if security.DeviceLogins == "off" && len(refusing) > 0 {
		c.add(Stop, "access", refusing, "These nodes will refuse to start if they admit devices without credentials only by default. "+
			"Either turn device logins on, or keep them off with cluster.init_closed: false on every node."+configuredHint,
			"sluice device logins learn")
	}
}
