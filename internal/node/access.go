package node

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/cluster/gossip"
	"github.com/sluice-iot/sluice/cluster/settings"
	"github.com/sluice-iot/sluice/internal/auth"
	"github.com/sluice-iot/sluice/internal/features/audit"
	backuphost "github.com/sluice-iot/sluice/internal/features/backup/host"
	"github.com/sluice-iot/sluice/internal/features/identity"
	"github.com/sluice-iot/sluice/internal/features/identity/access"
)

func (c *Config) validateClosed(problem problems) {
	if c.initClosed() && c.anonymousRole() != rbac.None {
		problem("cluster.init_closed", "requires http.auth.anonymous: none; remove it to allow anonymous requests")
	}
}

func (n *node) openAccess() settings.Kind {
	n.logFirstSteps()
	cfg := access.Config{
		Dir: n.cfg.Node.Data, New: n.identity.ClusterID() == "",
		Configured: n.cfg.anonymousRole(), Unnamed: n.cfg.HTTP.Auth.Anonymous == "",
	}
	n.access = access.NewKeeper(cfg, accessCluster{n})
	return settings.Kind{
		Name: access.Kind, Max: 1, BytesMax: access.BytesMax, Check: access.Check,
		Use: func(map[string]string) error { return n.access.Save() },
	}
}

func (n *node) settleNewNode(ctx context.Context) error {
	if err := n.meta.Sync(ctx); err != nil {
		return fmt.Errorf("read the limit of anonymous access: %w", err)
	}
	return n.access.Inherit(ctx)
}

// anonymous returns the role of a request without credentials. The default role on loopback is only for local requests.
func (n *node) anonymous(ctx context.Context) rbac.Role {
	if isForeign(ctx) && n.cfg.HTTP.Auth.Anonymous == "" && !n.access.Declared() {
		return rbac.None
	}
	return n.access.Anonymous(ctx)
}

// sharedSettings reports the anonymous role that applies, which can depend on the cluster.
func (n *node) sharedSettings() map[string]string {
	values := n.cfg.shared()
	values["http.auth.anonymous"] = string(n.access.Report().Configured)
	return values
}

// noteUnauthenticated omits the requests of sluice cluster security, which reports the caller separately.
func (n *node) noteUnauthenticated(r *http.Request) {
	if !strings.HasPrefix(r.URL.Path, identity.SecurityPath) {
		n.callers.Note(r)
	}
}

// accessNotices does not mention that the default role is overruled, which is normal after sluice cluster security close.
func (n *node) accessNotices() []string {
	state := n.access.Report()
	effective := n.cfg.HTTP
	effective.Auth.Anonymous = state.Granted()
	notices := effective.open()
	declared := access.Parse(accessCluster{n}.Document()).Declared
	if state.Granted() != state.Configured && (state.Configured != rbac.Admin || !declared) {
		notices = append(notices, fmt.Sprintf("the configured anonymous role is %s, but the cluster limits it to %s: see sluice cluster security --help", state.Configured, state.Limit))
	}
	return notices
}

// guardDebug reads the stored limit, because the debug listener starts before the rest of the node.
func (n *node) guardDebug(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if limit := access.Stored(n.cfg.Node.Data); limit.Declared && limit.Anonymous != rbac.Admin || !isLocal(r) {
			guard := n.httpGuard.Load()
			if guard == nil {
				http.Error(w, "the node is starting and cannot verify tokens yet", http.StatusServiceUnavailable)
				return
			}
			if refusal := guard.Require(r, rbac.Admin); refusal != nil {
				http.Error(w, refusal.Text, refusal.Status)
				return
			}
		}
		next.ServeHTTP(w, r)
	})
}

// accessCluster implements access.Cluster.
type accessCluster struct{ n *node }

// Document delays a restored limit until the restore has finished, so that its client is not locked out halfway.
func (c accessCluster) Document() string {
	state := c.n.meta.State()
	if c.n.joined.Load() == nil && backuphost.Pending(state) {
		return ""
	}
	return state.Settings[access.Kind].Texts[access.Kind]
}

func (c accessCluster) Founder() bool {
	return c.n.meta.State().Founders[c.n.identity.Node()] == c.n.identity.Peer()
}

func (c accessCluster) Peers(ctx context.Context) (reports []access.Node, asked int) {
	isNew := c.n.identity.ClusterID() == ""
	registered := c.n.meta.Voters() // they may be connected before gossip knows them
	peers := slices.DeleteFunc(slices.Clone(registered), func(peer string) bool { return isNew || !c.n.mux.Connected(peer) })
	for _, m := range c.n.gossip.Members() {
		reachable := c.n.mux.Connected(m.Peer) || isNew && m.State == gossip.Alive
		if reachable && m.ClusterID != "" && m.Peer != c.n.identity.Peer() && !slices.Contains(peers, m.Peer) {
			peers = append(peers, m.Peer)
		}
	}
	reports = c.n.services.identity.AccessOf(ctx, peers)
	peers = slices.DeleteFunc(peers, func(peer string) bool { return !c.n.mux.Connected(peer) })
	return reports, max(len(reports), len(peers))
}

func (c accessCluster) Leads() bool { return c.n.meta.IsLeader() }

func (c accessCluster) All(ctx context.Context) []access.Node {
	peers := c.n.meta.Peers()
	if reports := c.n.services.identity.AccessOf(ctx, peers); len(reports) == len(peers) {
		return reports
	}
	return nil
}

func (c accessCluster) Replace(ctx context.Context, previous string, next access.Limit) error {
	err := c.n.settings.Change(ctx, access.Kind, access.Kind, func(current string) (string, error) {
		if current != previous {
			return "", errors.New("it was changed concurrently")
		}
		return next.Text(), nil
	})
	if err == nil {
		c.n.audit.Record(audit.Act{
			Who:     auth.Principal{Name: "http.auth.anonymous", Role: rbac.Admin, Credential: "configuration"},
			Action:  "limit-anonymous",
			Details: map[string]string{"anonymous": string(next.Anonymous)},
		}, nil)
	}
	return err
}
