package simcluster_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/sluice-iot/sluice/api/client"
	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/internal/features/identity/devices"
	"github.com/sluice-iot/sluice/internal/testing/simcluster"
	"github.com/sluice-iot/sluice/shard/device/credentials"
	"github.com/sluice-iot/sluice/shard/device/health"
)

func mustAsk(c *simcluster.Cluster, what string, ask func(context.Context, *client.Client) error) {
	c.Must(what, func() error { return c.AskAny(ask) })
}

func TestStoredRulesOfAllFormsCanBeManaged(t *testing.T) {
	onCluster(t, func(t *testing.T, c *simcluster.Cluster) {
		group := c.Nodes()[0].Parts().Meta
		texts := func() map[string]string { return group.State().Settings[health.Settings].Texts }
		stored := map[string]string{
			"battery": `{"where":"battery < 20","severity":60,"clear_after_s":60}`,
			"filter":  `{"where":"id like \"p*\" and group != \"g\" and not exists attributes.x and (rate in (1, 2) or attributes.n > 5 or last_seen < -1h or first_seen > \"2026-01-23T15:24:46Z\")","severity":60,"clear_after_s":60}`,
			"sensor":  `{"condition":"battery < 20","for_ns":1000000000,"severity":60}`,
		}
		for name, text := range stored {
			c.Must("the rule is stored", func() error {
				version := group.State().Settings[health.Settings].Version
				err := group.Propose(t.Context(), meta.SetDocument{Kind: health.Settings, Expect: version, Name: name, Text: text})
				if err == nil && texts()[name] != text {
					return errors.New("this node does not have it yet")
				}
				return err
			})
		}
		mustAsk(c, "the export is applied without a change", func(ctx context.Context, cl *client.Client) error {
			exported, err := cl.Settings(ctx, "rule")
			if err != nil || len(exported) != len(stored) {
				return fmt.Errorf("exported %v: %w", exported, err)
			}
			result, err := cl.Apply(ctx, v1.ApplyRequest{Settings: exported})
			if len(result.Changes) > 0 {
				t.Errorf("changes: %+v", result.Changes)
			}
			return err
		})
		for name, want := range map[string]string{"battery": `"condition":"battery `, "filter": `"condition":"id like `, "sensor": `"condition":"sensors.battery `} {
			mustAsk(c, "an edit keeps the meaning of "+name, func(ctx context.Context, cl *client.Client) error {
				rule, err := cl.Rule(ctx, name)
				if err != nil {
					return err
				}
				rule.Severity = 90
				if _, err := cl.SetRule(ctx, name, rule.RuleDefinition); err != nil {
					return err
				}
				if text := texts()[name]; !strings.Contains(text, want) || !strings.Contains(text, `"severity":90`) {
					return fmt.Errorf("stored %s, want %s with severity 90", text, want)
				}
				return nil
			})
		}
		for name := range texts() {
			mustAsk(c, "the rule is deleted", func(ctx context.Context, cl *client.Client) error { return cl.RemoveRule(ctx, name) })
		}
	})
}

func wantState(c *simcluster.Cluster, id, state, account string) {
	mustAsk(c, id+" is "+state, func(ctx context.Context, cl *client.Client) error {
		got, err := cl.DeviceHealth(ctx, id)
		if err != nil {
			return err
		}
		login, err := cl.Credentials(ctx, id)
		if err == nil && (got.State != state || login.State != account) {
			return fmt.Errorf("it is %s, and its account is %s", got.State, login.State)
		}
		return err
	})
}

func TestActivationLiftsAStoredDisabledFlag(t *testing.T) {
	onCluster(t, func(t *testing.T, c *simcluster.Cluster) {
		mustAsk(c, "the device is registered", func(ctx context.Context, cl *client.Client) error {
			_, err := cl.Register(ctx, []v1.Registration{{Device: "lamp", Token: true}})
			return err
		})
		parts := c.Nodes()[0].Parts()
		registry := devices.Registry{Shards: parts.Router, Count: parts.Meta.Shards, Resized: func() bool { return false }}
		c.Must("the flag is stored", func() error {
			return registry.Change(t.Context(), []credentials.Change{{Do: credentials.Disable, Device: "lamp"}})[0].Err
		})
		wantState(c, "lamp", "suspended", "disabled")
		mustAsk(c, "the device is activated", func(ctx context.Context, cl *client.Client) error {
			_, err := cl.SetState(ctx, v1.StateRequest{State: "active"}, "lamp")
			return err
		})
		wantState(c, "lamp", "made", "enabled")
	})
}

func TestManagersSuspendOnlyTheirOwnDevices(t *testing.T) {
	onCluster(t, func(t *testing.T, c *simcluster.Cluster) {
		var token v1.NewToken
		mustAsk(c, "the team is set up", func(ctx context.Context, cl *client.Client) (err error) {
			_, own := cl.AddToGroup(ctx, "north", "own", "old")
			_, other := cl.AddToGroup(ctx, "south", "other")
			_, retired := cl.SetState(ctx, v1.StateRequest{State: "retired"}, "old")
			if err := errors.Join(own, other, retired); err != nil {
				return err
			}
			scope := &rbac.Scope{Groups: []string{"north", "south"}, Manage: []string{"north"}}
			token, err = cl.CreateToken(ctx, v1.TokenRequest{Name: "team", Role: rbac.Operator, Expires: "1d", Scope: scope})
			return err
		})
		for _, step := range []struct {
			method, path, body string
			want               int
		}{
			{"POST", "device-states", `{"state":"suspended","devices":["own"]}`, http.StatusOK},
			{"PUT", "devices/own/state", `{"state":"active"}`, http.StatusOK},
			{"POST", "device-states", `{"state":"suspended","devices":["own","other"]}`, http.StatusNotFound},
			{"PUT", "devices/other/state", `{"state":"suspended"}`, http.StatusNotFound},
			{"PUT", "devices/own/state", `{"state":"retired"}`, http.StatusForbidden},
			{"POST", "device-states", `{"state":"active","devices":["old"]}`, http.StatusForbidden},
		} {
			req, err := http.NewRequestWithContext(t.Context(), step.method, c.Nodes()[0].URL()+"/api/v1/"+step.path, strings.NewReader(step.body))
			if err != nil {
				t.Fatal(err)
			}
			req.Header.Set("Authorization", "Bearer "+token.Secret)
			req.Header.Set("Content-Type", "application/json")
			resp, err := c.HTTP().Do(req)
			if err != nil {
				t.Fatal(err)
			}
			resp.Body.Close()
			if resp.StatusCode != step.want {
				t.Errorf("%s %s %s: status %d, want %d", step.method, step.path, step.body, resp.StatusCode, step.want)
			}
		}
	})
}
