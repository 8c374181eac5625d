package node

import (
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"

	"github.com/hashicorp/go-hclog"

	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/api/v1/transfer"
	"github.com/sluice-iot/sluice/cluster"
	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/cluster/raftgroup"
	"github.com/sluice-iot/sluice/cluster/snapfile"
	"github.com/sluice-iot/sluice/internal/auth/token"
	"github.com/sluice-iot/sluice/internal/features/identity/access"
	"github.com/sluice-iot/sluice/internal/features/identity/devices"
	"github.com/sluice-iot/sluice/internal/lib/tlsfiles"
	"github.com/sluice-iot/sluice/internal/lib/vfs"
	"github.com/sluice-iot/sluice/wal"
)

// loginsChosenFile marks a data directory whose cluster has a mode of device logins. It spares a start a second pass over the log.
const loginsChosenFile = "device-logins.chosen"

// onNetwork returns the first listener that other machines can reach, described for a message, or "".
func onNetwork(listeners ...listener) string {
	for _, l := range listeners {
		host, _, _ := net.SplitHostPort(l.addr)
		if l.addr != "" && !hostAddr(host).IsLoopback() {
			return fmt.Sprintf("%s is %s", l.key, l.addr)
		}
	}
	return ""
}

func (c *Config) apiOnNetwork() string {
	return onNetwork(listener{"http.listen", c.HTTP.Listen}, listener{"shared.listen", c.Shared.Listen})
}

// apiNeedsLogin returns the reason why the API is not open by default, or "".
func (c *Config) apiNeedsLogin() string {
	switch a := &c.HTTP.Auth; {
	case a.AdminToken != "":
		return "http.auth.admin_token is set"
	case a.ViewerToken != "":
		return "http.auth.viewer_token is set"
	case a.OIDC.Issuer != "":
		return "http.auth.oidc is set"
	case a.JWT.Issuer != "":
		return "http.auth.jwt is set"
	case len(a.Certificates) > 0:
		return "http.auth.certificates is set"
	case c.HTTP.TLS.ClientAuth == tlsfiles.ClientAuthOptional:
		return "http.tls.client_ca is set"
	}
	return c.apiOnNetwork()
}

// devicesOnNetwork ignores the listeners on which every client needs a certificate.
func (c *Config) devicesOnNetwork() string {
	m := &c.MQTT
	listeners := []listener{
		{"mqtt.listen", m.Listen}, {"mqtt.websocket.listen", m.WebSocket.Listen},
		{"coap.listen", c.CoAP.Listen}, {"coap.dtls_listen", c.CoAP.DTLSListen},
	}
	if m.TLS.ClientAuth != tlsfiles.ClientAuthRequired {
		listeners = append(listeners, listener{"mqtt.tls.listen", m.TLS.Listen},
			listener{"mqtt.websocket.tls_listen", m.WebSocket.TLSListen}, listener{"shared.listen", c.Shared.Listen})
	}
	return onNetwork(listeners...)
}

// devicesNeedLogin returns the reason why devices are not admitted by default, or "".
func (c *Config) devicesNeedLogin() string {
	switch {
	case c.opensDevices():
		return ""
	case c.MQTT.Auth.JWT.hasIssuer():
		return "mqtt.auth.jwt is set"
	case c.MQTT.Auth.Webhook.URL != "":
		return "mqtt.auth.webhook is set"
	case c.MQTT.TLS.ClientCA != "" && !asksForCertificates(c.MQTT.TLS.ClientAuth):
		return "mqtt.tls.client_ca is set"
	}
	return c.devicesOnNetwork()
}

func asksForCertificates(mode tlsfiles.ClientAuth) bool {
	return mode == tlsfiles.ClientAuthOptional || mode == tlsfiles.ClientAuthRequired
}

func (c *Config) opensDevices() bool { return c.Cluster.InitClosed != nil && !*c.Cluster.InitClosed }

func (c *Config) initClosed() bool { return c.Cluster.InitClosed != nil && *c.Cluster.InitClosed }

// anonymousRole returns http.auth.anonymous or its default.
func (c *Config) anonymousRole() rbac.Role {
	switch {
	case c.HTTP.Auth.Anonymous != "":
		return c.HTTP.Auth.Anonymous
	case c.initClosed() || c.apiNeedsLogin() != "":
		return rbac.None
	}
	return rbac.Admin
}

// beginsClosed reports for whom a cluster that this node creates requires credentials.
func (c *Config) beginsClosed() (people, devices bool) {
	if c.Cluster.InitClosed != nil {
		return *c.Cluster.InitClosed || c.HTTP.Auth.Anonymous == "" && c.apiNeedsLogin() != "", *c.Cluster.InitClosed
	}
	exposed := c.apiOnNetwork() != "" || c.devicesOnNetwork() != ""
	switch c.HTTP.Auth.Anonymous {
	case "":
		people = exposed || c.apiNeedsLogin() != ""
	case rbac.None:
		people = exposed
	}
	return people, people && exposed || c.devicesNeedLogin() != ""
}

// checkOpenByDefault refuses an existing node whose clients need no credentials although nobody has decided so. Closing it
// would cut off those clients. It only reads.
func (c *Config) checkOpenByDefault() error {
	if cluster.StoredClusterID(c.Node.Data, c.Node.ID, c.Node.Zone) == "" {
		return nil
	}
	var errs []error
	limit := access.Stored(c.Node.Data)
	if reason := c.apiNeedsLogin(); reason != "" && c.HTTP.Auth.Anonymous == "" && !limit.Declared && limit.Anonymous != rbac.None {
		errs = append(errs, fmt.Errorf("http.auth.anonymous: %s, but the API of this cluster is open by default. "+
			"To keep it open, set http.auth.anonymous to %s. "+
			"To close it, set http.auth.anonymous to none, and create tokens with %s",
			reason, limit.Anonymous, filepath.Join(c.Node.Data, token.OwnFile)))
	}
	if reason := c.devicesNeedLogin(); reason != "" {
		// Data that cannot be read here is left to the start, which repairs or reports it, and then to checkDeviceLogins.
		if chosen, err := c.storedLoginsChosen(); err == nil && !chosen {
			errs = append(errs, devicesOpenError(reason))
		}
	}
	if len(errs) > 0 {
		errs = append(errs, errors.New("no file was changed"))
	}
	return errors.Join(errs...)
}

func devicesOpenError(reason string) error {
	return fmt.Errorf("cluster.init_closed: %s, but this cluster admits devices without credentials by default. "+
		"To keep it open, set cluster.init_closed to false. "+
		"To close it, start with that setting or the previous release, run sluice device logins learn, "+
		"and when all devices have connected, run sluice cluster security close", reason)
}

func loginsChosen(state *meta.State) bool {
	return state.Settings[devices.Settings].Texts[devices.Settings] != ""
}

func (c *Config) storedLoginsChosen() (bool, error) {
	if _, err := os.Stat(filepath.Join(c.Node.Data, loginsChosenFile)); err == nil {
		return true, nil
	}
	keys, err := c.WAL.Encryption.Keys()
	if err != nil {
		return false, err
	}
	keyring, err := c.WAL.Encryption.Keyring()
	if err != nil {
		return false, err
	}
	entries, err := wal.ReadEntries(c.Node.Data, meta.Group, keys...)
	if err != nil {
		return false, err
	}
	snaps, err := snapfile.Open(filepath.Join(c.Node.Data, "meta"), raftgroup.SnapshotsKept, hclog.NewNullLogger(), keyring)
	if err != nil {
		return false, err
	}
	state, err := meta.Peek(snaps, entries)
	if err != nil {
		return false, err
	}
	if !state.Initialized() {
		return false, errors.New("the node has no copy of the cluster's settings")
	}
	return loginsChosen(state), nil
}

// checkDeviceLogins is checkOpenByDefault for the current settings, which a joining or restored node did not have at its start.
func (n *node) checkDeviceLogins() error {
	reason := n.cfg.devicesNeedLogin()
	if reason == "" {
		return nil
	}
	if !loginsChosen(n.meta.State()) {
		return devicesOpenError(reason)
	}
	path := filepath.Join(n.cfg.Node.Data, loginsChosenFile)
	if _, err := os.Stat(path); err == nil {
		return nil
	}
	if err := vfs.ReplaceFile(path, nil, 0o600); err != nil {
		n.logger.Warn("cannot record that device logins are set, so the next start reads the log twice", "err", err)
	}
	return nil
}

// checkRestoredLogins refuses a backup with which checkDeviceLogins would end the node.
func (c *Config) checkRestoredLogins(settings transfer.Settings) error {
	reason := c.devicesNeedLogin()
	if reason == "" || settings[devices.Settings][devices.Settings] != "" {
		return nil
	}
	return fmt.Errorf("%s, but the cluster of the backup admitted devices without credentials: restart the nodes with cluster.init_closed "+
		"set to false to keep it open, or to true to close it, and run the restore again", reason)
}

// logFirstSteps tells the operator of a new node how to get into a cluster that begins closed.
func (n *node) logFirstSteps() {
	if people, devices := n.cfg.beginsClosed(); n.identity.ClusterID() != "" || !people && !devices {
		return
	}
	own := "--token-file " + filepath.Join(n.cfg.Node.Data, token.OwnFile)
	n.logger.Info("a new cluster requires credentials",
		"create", "sluice cluster init "+own,
		"log_in", "sluice token create NAME --role admin "+own,
		"add_device", "sluice device register ID --token")
}
