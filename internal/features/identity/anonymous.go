package identity

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/auditlog"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/internal/auth/nodecert"
	"github.com/sluice-iot/sluice/internal/control/coordinator"
	"github.com/sluice-iot/sluice/internal/features/audit"
	"github.com/sluice-iot/sluice/internal/features/audit/state/chain"
	"github.com/sluice-iot/sluice/internal/features/identity/provision"
	"github.com/sluice-iot/sluice/internal/lib/clock"
	"github.com/sluice-iot/sluice/internal/lib/retry"
)

const (
	// actSecondsMax is the most that passes between the start of a request and the credential that it creates.
	actSecondsMax = 60
	// auditLagMax is how long to wait for the record of a recent token, which its node sends after the response.
	auditLagMax = 3 * time.Second
	auditPoll   = 100 * time.Millisecond
	// revocationsAtOnce lets the shards batch the revocations of a large fleet.
	revocationsAtOnce = 64
)

// creations has the creators of credentials according to the audit log, which also covers earlier releases.
// A caller is anonymous without a credential, or with a token that an anonymous caller has created.
type creations struct {
	keep      v1.CloseRequest
	closed    time.Time                 // the latest closing, which has settled all earlier credentials
	anonymous map[string]bool           // by KIND/NAME, except for devices
	devices   map[string][]registration // in the order of the log
}

type registration struct {
	second    int64
	anonymous bool
}

var kindsByAction = map[string]string{
	"create-token": "token", "create-claim": "claim", "put-device-authority": "authority",
	"invite": "invitation", "create-site": "site", "create-site-code": "site",
}

func (c *creations) note(r *audit.Record) {
	began, err := time.Parse(time.RFC3339, r.Time)
	if err != nil || r.Outcome == audit.Refused {
		return
	}
	anonymous := r.Credential == "none" || r.Credential == "token" && c.anonymous["token/"+r.Who]
	switch kind := kindsByAction[r.Action]; {
	case r.Action == "close-cluster" && r.Outcome == audit.Done:
		c.closed = began
		clear(c.anonymous)
		clear(c.devices)
	case r.Action == "register-credentials":
		for id := range strings.FieldsSeq(r.Details["devices"]) {
			c.devices[id] = append(c.devices[id], registration{began.Unix(), anonymous && !c.keep.Keeps("device/"+id)})
		}
	case kind != "" && (anonymous || r.Outcome == audit.Done):
		name := kind + "/" + cmp.Or(r.Details["name"], r.Details["node"], r.Target)
		c.anonymous[name] = anonymous && !c.keep.Keeps(name)
	}
}

// registeredAnonymously attributes a credential to the latest registrations that began before it was added.
func (c *creations) registeredAnonymously(device string, credential *v1.Credential) (anonymous bool) {
	added := time.UnixMicro(int64(credential.Added)).Unix()
	latest := added - actSecondsMax
	for _, r := range c.devices[device] {
		if r.second < latest || r.second > added {
			continue
		}
		anonymous = r.anonymous || anonymous && r.second == latest
		latest = r.second
	}
	return anonymous && !credential.Revoked && !credential.Learned
}

// provisionedAnonymously reports whether a claim or a CA of an anonymous caller has admitted the credential.
func (c *creations) provisionedAnonymously(device string, credential *v1.Credential) bool {
	kind, name, _ := strings.Cut(credential.Note, " ")
	return (kind == "claim" || kind == "authority") && c.anonymous[kind+"/"+name] && !credential.Revoked && !c.keep.Keeps("device/"+device)
}

func (b *Service) readCreations(ctx context.Context, keep v1.CloseRequest) (*creations, error) {
	c := &creations{keep: keep, anonymous: map[string]bool{}, devices: map[string][]registration{}}
	err := b.AuditLog.AuditLines(ctx, auditlog.Selection{Log: chain.Acts.String()}, func(line []byte) error {
		var r audit.Record
		if err := json.Unmarshal(line, &r); err != nil {
			return fmt.Errorf("decode an audit record: %w", err)
		}
		c.note(&r)
		return nil
	})
	return c, err
}

// unrecorded returns the tokens whose creator is unknown.
func (c *creations) unrecorded(tokens []v1.Token) []v1.Token {
	return slices.DeleteFunc(slices.Clone(tokens), func(t v1.Token) bool {
		_, recorded := c.anonymous["token/"+t.Name]
		return recorded || c.keep.Keeps("token/"+t.Name) || time.UnixMicro(int64(t.Created)).Before(c.closed)
	})
}

// awaitCreations is readCreations after a bounded wait for the records of recent tokens.
func (b *Service) awaitCreations(ctx context.Context, keep v1.CloseRequest, tokens []v1.Token) (*creations, error) {
	recent := func(t v1.Token) bool {
		return clock.Now().Sub(time.UnixMicro(int64(t.Created))) < actSecondsMax*time.Second
	}
	for end := time.Now().Add(auditLagMax); ; {
		c, err := b.readCreations(ctx, keep)
		if err != nil || !slices.ContainsFunc(c.unrecorded(tokens), recent) || time.Now().After(end) || !retry.Wait(ctx, auditPoll) {
			return c, err
		}
	}
}

// anonymousCredential is a credential that closing the cluster ends.
type anonymousCredential struct {
	name   string // KIND/NAME
	revoke func(context.Context) error
}

// isDevice reports whether the revocation would cut off a device or a gateway.
func (a anonymousCredential) isDevice() bool {
	return strings.HasPrefix(a.name, "device/") || strings.HasPrefix(a.name, "site/")
}

// grantsAdmin reports whether a reachable node lets anonymous callers create tokens.
func (b *Service) grantsAdmin(ctx context.Context) bool {
	for _, r := range b.Reports(ctx) {
		if accessOf(&r).Granted() == rbac.Admin {
			return true
		}
	}
	return false
}

// anonymousCredentials lists the valid credentials of anonymous callers. With open, that includes the tokens without an audit
// record, because an anonymous admin can shorten the log.
func (b *Service) anonymousCredentials(ctx context.Context, keep v1.CloseRequest, open bool) (list []anonymousCredential, _ error) {
	if slices.Contains(keep.Keep, v1.KeepAll) {
		return nil, nil
	}
	tokens, err := b.Tokens(ctx)
	if err != nil {
		return nil, err
	}
	c, err := b.awaitCreations(ctx, keep, tokens)
	if err != nil {
		return nil, err
	}
	for _, t := range c.unrecorded(tokens) {
		c.anonymous["token/"+t.Name] = open
	}
	add := func(kind, name string, revoke func(context.Context, string) error) {
		if c.anonymous[kind+"/"+name] {
			list = append(list, anonymousCredential{kind + "/" + name, func(ctx context.Context) error { return revoke(ctx, name) }})
		}
	}
	for _, t := range tokens {
		add("token", t.Name, b.RevokeToken)
	}
	for name := range b.Documents.Texts(ctx, provision.ClaimsKind) {
		add("claim", name, b.RevokeClaim)
	}
	for name := range b.Documents.Texts(ctx, meta.EdgeSites) {
		add("site", name, b.Sites.Delete)
	}
	invited, err := nodecert.Pending(b.Documents.Texts(ctx, nodecert.Kind)[nodecert.Kind], clock.Now())
	if err != nil {
		return nil, err
	}
	for _, node := range invited {
		add("invitation", string(node), func(ctx context.Context, _ string) error {
			return b.Documents.Change(ctx, nodecert.Kind, nodecert.Kind, nodecert.Withdraw(node))
		})
	}
	authorities, err := b.DeviceAuthorities(ctx)
	if err != nil {
		return nil, err
	}
	for _, a := range authorities {
		add("authority", a.Name, b.RemoveDeviceAuthority)
	}
	ofDevices, err := b.anonymousDeviceCredentials(ctx, c)
	return append(list, ofDevices...), err
}

func (b *Service) anonymousDeviceCredentials(ctx context.Context, c *creations) (list []anonymousCredential, _ error) {
	for after := ""; len(c.devices)+len(c.anonymous) > 0; {
		accounts, err := b.AllCredentials(ctx, after, lockoutPage, time.Time{})
		if err != nil || len(accounts) == 0 {
			return list, err
		}
		for _, account := range accounts {
			for _, credential := range account.Credentials {
				if c.registeredAnonymously(account.Device, &credential) || c.provisionedAnonymously(account.Device, &credential) {
					revoke := func(ctx context.Context) error { return b.Revoke(ctx, account.Device, credential.Name) }
					list = append(list, anonymousCredential{"device/" + account.Device, revoke})
				}
			}
		}
		after = accounts[len(accounts)-1].Device
	}
	return nil, nil
}

// anonymousLockouts describes the credentials that closing the cluster ends.
func anonymousLockouts(list []anonymousCredential) (lines []string) {
	for _, a := range list {
		if !a.isDevice() {
			lines = append(lines, fmt.Sprintf("%s, which an anonymous or unknown caller has created: it is revoked unless you add --keep %[1]s", a.name))
		}
	}
	slices.Sort(lines)
	if question := deviceQuestion(list); question != "" {
		lines = append(lines, question)
	}
	return lines
}

// deviceQuestion asks for a decision about device credentials, because a revocation can strand a fleet. It is "" without any.
func deviceQuestion(list []anonymousCredential) string {
	var names []string
	for _, a := range list {
		if a.isDevice() {
			names = append(names, a.name)
		}
	}
	if len(names) == 0 {
		return ""
	}
	return fmt.Sprintf("%d device credentials that anonymous callers have registered, such as %s: add --keep %s, or --revoke-devices with --keep device/ID for the exceptions",
		len(names), strings.Join(names[:min(len(names), unprovenShown)], ", "), v1.KeepDevices)
}

// revokeAnonymous changes nothing and returns v1.ErrConflict if the request does not decide about device credentials.
func (b *Service) revokeAnonymous(ctx context.Context, req v1.CloseRequest, open bool) error {
	list, err := b.anonymousCredentials(ctx, req, open)
	if err != nil {
		return err
	}
	if question := deviceQuestion(list); question != "" && !req.RevokeDevices {
		return coordinator.WithKind(errors.New("decide about "+question), v1.ErrConflict)
	}
	var ofDevices errgroup.Group
	ofDevices.SetLimit(revocationsAtOnce)
	for _, a := range list {
		if a.isDevice() {
			ofDevices.Go(func() error { return a.revoke(ctx) })
		} else if failed := a.revoke(ctx); failed != nil && !errors.Is(failed, v1.ErrNotFound) {
			err = errors.Join(err, fmt.Errorf("revoke %s: %w", a.name, failed))
		}
	}
	return errors.Join(err, ofDevices.Wait())
}
