package identity

import (
	"context"
	"fmt"
	"slices"
	"strings"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/cluster/gossip"
	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/internal/auth/authority"
	"github.com/sluice-iot/sluice/internal/auth/nodecert"
	"github.com/sluice-iot/sluice/internal/control/coordinator"
	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/internal/lib/duration"
	"github.com/sluice-iot/sluice/internal/lib/retry"
	"github.com/sluice-iot/sluice/telemetry"
)

// Authority describes it; ErrNotFound when there is none.
func (b *Service) Authority(context.Context) (out v1.AuthorityInfo, err error) {
	a, err := b.Keeper.Authority()
	if err != nil {
		return out, coordinator.WithKind(err, v1.ErrNotFound)
	}
	describe := func(issuers []authority.Issuer) (out []v1.Issuer) {
		for _, i := range issuers {
			out = append(out, v1.Issuer{Name: i.Name, Expires: v1.Time(i.Expires.UnixMicro()), Certificate: string(i.Certificate)})
		}
		return out
	}
	nodes, devices := a.Issuers()
	return v1.AuthorityInfo{Nodes: describe(nodes), Devices: describe(devices)}, nil
}

// CreateAuthority makes it, once in the life of the cluster: ErrConflict afterwards, ErrInvalid for keys and
// certificates of no use.
func (b *Service) CreateAuthority(ctx context.Context, req v1.AuthorityRequest) error {
	a, err := newAuthority(&req)
	if err != nil {
		return err
	}
	text, err := b.Keeper.Seal(a)
	if err != nil {
		return err
	}
	err = b.Documents.Change(ctx, authority.Kind, authority.Kind, func(old string) (string, error) {
		if old != "" {
			return "", fmt.Errorf("the cluster already has a CA whose certificates are in use: rotate it with sluice cert authority replace: %w", v1.ErrConflict)
		}
		return text, nil
	})
	if err != nil {
		return coordinator.AsInvalid(err)
	}
	return b.AwaitSettings(ctx, authority.Kind)
}

func newAuthority(req *v1.AuthorityRequest) (*authority.Authority, error) {
	own := func(o *v1.OwnAuthority) *authority.Own {
		if o == nil {
			return nil
		}
		return &authority.Own{Certificates: []byte(o.Certificate), Key: []byte(o.Key)}
	}
	a, err := authority.NewWith(clock.Now(), own(req.Nodes), own(req.Devices))
	if err != nil {
		return nil, coordinator.WithKind(err, v1.ErrInvalid)
	}
	return a, nil
}

// ReplaceAuthority takes a step towards another one. ErrConflict when another step is due, or when a node is away
// that would be locked out.
func (b *Service) ReplaceAuthority(ctx context.Context, req v1.ReplacementRequest) error {
	var next *authority.Authority
	step := authority.Step(req.Step)
	if step == authority.Begin {
		var err error
		if next, err = newAuthority(&req.AuthorityRequest); err != nil {
			return err
		}
	} else if away := b.away(); len(away) > 0 {
		return fmt.Errorf("%s would no longer trust the other nodes when it returns: start it first, or evict it: %w", strings.Join(away, ", "), v1.ErrConflict)
	}
	err := b.Documents.Change(ctx, authority.Kind, authority.Kind, func(old string) (string, error) {
		now, err := b.Keeper.Open(old)
		if err == nil {
			now, err = now.Replace(step, next)
		}
		if err != nil {
			return "", coordinator.WithKind(err, v1.ErrConflict)
		}
		return b.Keeper.Seal(now)
	})
	if err != nil {
		return coordinator.AsInvalid(err)
	}
	if err := b.AwaitSettings(ctx, authority.Kind); err != nil || step != authority.Switch {
		return err
	}
	// A finish that follows at once would remove the CA of the certificates that the nodes still present.
	return retry.Sleep(ctx, nodecert.SwitchTime)
}

// away are the nodes of the cluster that do not run.
func (b *Service) away() (out []string) {
	alive := map[telemetry.NodeID]bool{}
	for _, m := range b.Members() {
		alive[m.Node] = m.State == gossip.Alive
	}
	for id := range b.Meta.State().Nodes {
		if !alive[id] {
			out = append(out, string(id))
		}
	}
	slices.Sort(out)
	return out
}

// Invite makes a token with which one machine can become a node, once. ErrInvalid for a request that cannot be
// carried out, ErrConflict when a new node could not talk to the others.
func (b *Service) Invite(ctx context.Context, req v1.InvitationRequest) (out v1.Invitation, err error) {
	a, err := b.Keeper.Authority()
	if err == nil {
		err = b.Admits()
	}
	if err != nil {
		return out, coordinator.WithKind(err, v1.ErrConflict)
	}
	if _, ok := b.Meta.State().Nodes[req.Node]; ok {
		return out, fmt.Errorf("%s is already a node of this cluster: choose another id, or evict it first: %w", req.Node, v1.ErrInvalid)
	}
	life, err := duration.Parse(req.Expires)
	if err != nil {
		return out, fmt.Errorf("invalid expires %q: use a duration such as 1h or 2d: %w", req.Expires, v1.ErrInvalid)
	}
	addresses := joinAddresses(b.Members(), b.Meta.State())
	if len(addresses) == 0 {
		return out, fmt.Errorf("no live nodes are known yet: retry in a few seconds: %w", v1.ErrUnavailable)
	}
	secret, edit, err := nodecert.Invite(req.Node, life, clock.Now())
	if err != nil {
		return out, coordinator.WithKind(err, v1.ErrInvalid)
	}
	if err := b.Documents.Change(ctx, nodecert.Kind, nodecert.Kind, edit); err != nil {
		return out, coordinator.AsInvalid(err)
	}
	t := nodecert.Token{Node: req.Node, Addresses: addresses, Authority: nodecert.Fingerprint(a), Secret: secret}
	return v1.Invitation{Token: t.String()}, nil
}

// joinAddresses are where a new machine can show its token. The registry says who belongs to the cluster: gossip tells
// that later.
func joinAddresses(members []gossip.Member, st *meta.State) (out []string) {
	for _, m := range members {
		if _, ok := st.ByPeer(m.Peer); ok && m.State == gossip.Alive && len(out) < addressesMax {
			out = append(out, m.Mux)
		}
	}
	return out
}

// addressesMax keeps a token short enough to be copied.
const addressesMax = 3
