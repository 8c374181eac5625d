package desired

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	shadowstate "github.com/sluice-iot/sluice/internal/features/shadows/state"
	"github.com/sluice-iot/sluice/internal/protocol/edgeproto"
	"github.com/sluice-iot/sluice/internal/protocol/edgeproto/manifest"
)

// cluster provides the Deps in a synctest bubble. The test holds its lock, except while it waits.
type cluster struct {
	sync.Mutex
	*Service
	shadows                map[string]map[string]any
	reads, writes          int
	mappings               map[string]string
	analyticsErr, writeErr error
}

func withCluster(t *testing.T, test func(*testing.T, *cluster)) {
	synctest.Test(t, func(t *testing.T) {
		c := &cluster{shadows: map[string]map[string]any{}}
		c.Service = New(slog.New(slog.DiscardHandler), Deps{
			Shadows: c, Sync: func(context.Context) error { return nil },
			Subscribe: func(context.Context, string) func() { return func() {} },
			Mappings:  func() map[string]string { c.Lock(); defer c.Unlock(); return c.mappings },
			Analytics: func(_ context.Context, _ string, d edgeproto.Devices) (edgeproto.Analytics, error) {
				c.Lock()
				defer c.Unlock()
				return edgeproto.Analytics{Scope: d}, c.analyticsErr
			},
		})
		c.Lock()
		defer c.Unlock()
		test(t, c)
	})
}

func (c *cluster) wait(d time.Duration) {
	c.Unlock()
	time.Sleep(d)
	synctest.Wait()
	c.Lock()
}

func (c *cluster) Read(_ context.Context, id shadowstate.ID, _ bool) (shadowstate.Answer, error) {
	c.Lock()
	defer c.Unlock()
	if c.reads++; c.shadows[id.Thing] == nil {
		return shadowstate.Answer{}, &shadowstate.Error{Code: 404}
	}
	document, err := json.Marshal(c.shadows[id.Thing])
	return shadowstate.Answer{Document: document}, err
}

func (c *cluster) Do(_ context.Context, call *shadowstate.Call) (shadowstate.Answer, error) {
	c.Lock()
	defer c.Unlock()
	if len(call.Payload) > 1000 {
		return shadowstate.Answer{}, &shadowstate.Error{Code: 413}
	}
	if c.writes++; c.writeErr == nil {
		c.update(call.ID.Thing, string(call.Payload))
		c.Notify("$aws/things/" + call.ID.Thing + "/shadow/name/edge/update/accepted")
	}
	return shadowstate.Answer{}, c.writeErr
}

func (c *cluster) update(id, request string) {
	var changes map[string]any
	json.Unmarshal([]byte(request), &changes)
	c.shadows[id] = merge(c.shadows[id], changes)
}

func merge(old any, changes map[string]any) map[string]any {
	object, _ := old.(map[string]any)
	if object == nil {
		object = map[string]any{}
	}
	for key, v := range changes {
		if inner, ok := v.(map[string]any); ok {
			v = merge(object[key], inner)
		}
		if object[key] = v; v == nil {
			delete(object, key)
		}
	}
	return object
}

func (c *cluster) stored(id string) manifest.Shadow {
	state, _ := json.Marshal(c.shadows[id]["state"])
	return manifest.ParseShadow(state)
}

type agent struct {
	c       *cluster
	id      string
	desired manifest.Desired
	offers  int
	chunk   manifest.Chunk
}

func (c *cluster) connect(t *testing.T, id string) *agent {
	a := &agent{c: c, id: id}
	go c.Run(t.Context(), a)
	c.wait(time.Millisecond)
	return a
}

func (a *agent) Site() string               { return a.id }
func (a *agent) Devices() edgeproto.Devices { return edgeproto.Devices{a.id + "-*"} }

func (a *agent) Send(topic string, payload []byte) {
	if topic == manifest.TopicChunk {
		a.chunk, _ = manifest.DecodeChunk(payload)
		return
	}
	a.c.Lock()
	defer a.c.Unlock()
	a.offers++
	json.Unmarshal(payload, &a.desired)
}

func (a *agent) confirm() {
	report, _ := json.Marshal(manifest.Report{Digests: a.desired.Digests})
	a.c.Report(a, report)
	a.c.wait(0)
}

func (a *agent) canFetch(blob string) bool {
	err := a.c.Fetch(a, fmt.Appendf(nil, `{"digest":%q}`, manifest.Digest(blob)))
	return err == nil && string(a.chunk.Data) == blob
}

func TestChangesReachOnlyTheirSite(t *testing.T) {
	withCluster(t, func(t *testing.T, c *cluster) {
		a, b := c.connect(t, "a"), c.connect(t, "b")
		c.update("a", `{"state":{"desired":{"config":"queue: {}","digests":7}}}`)
		c.Notify("$aws/things/a/shadow/name/edge/update/accepted")
		if c.wait(0); a.offers != 2 || b.offers != 1 || !a.canFetch("queue: {}") || b.canFetch("queue: {}") || b.canFetch("a-*") {
			t.Errorf("got %+v and %+v", a, b)
		}
		c.mappings = map[string]string{"m": "rules"}
		if c.wait(3 * time.Second); !b.canFetch("rules") || c.stored("a").Desired.Digests[manifest.Mappings] != b.desired.Digests[manifest.Mappings] {
			t.Errorf("got %+v and %+v", c.stored("a"), b)
		}
		c.update("b", `{"state":{"desired":{"config":"unannounced"}}}`)
		if c.wait(65 * time.Second); !b.canFetch("unannounced") {
			t.Error("a lost notification lost the change")
		}
		if c.Fetch(a, []byte(`{"digest":"x"}`)) == nil || c.Report(a, []byte("[")) == nil {
			t.Error("an invalid request was accepted")
		}
	})
}

func TestIdleAndReconnectingSitesCauseNoWrites(t *testing.T) {
	withCluster(t, func(t *testing.T, c *cluster) {
		a, deaf := c.connect(t, "a"), c.connect(t, "deaf")
		a.confirm()
		c.reads, c.writes = 0, 0
		c.connect(t, "a").confirm()
		if c.wait(10 * time.Minute); c.writes > 0 || c.reads > 3*11 || a.offers != 1 || deaf.offers != 1+repeatsMax {
			t.Errorf("%d writes, %d reads, %d and %d offers", c.writes, c.reads, a.offers, deaf.offers)
		}
	})
}

func TestOutcomeFitsIntoANearlyFullShadow(t *testing.T) {
	withCluster(t, func(t *testing.T, c *cluster) {
		c.Report(c.connect(t, "a"), fmt.Appendf(nil, `{"failures":{"config":{"state":"refused","cause":"%2000s"}}}`, "long"))
		c.wait(0)
		if f := c.stored("a").Reported.Failures[manifest.Config]; f.State != manifest.Refused || !strings.Contains(f.Cause, "full") {
			t.Errorf("got %+v", f)
		}
	})
}

func TestFaultsDoNotHoldBackOtherParts(t *testing.T) {
	withCluster(t, func(t *testing.T, c *cluster) {
		c.analyticsErr, c.writeErr = errors.New("no leader"), errors.New("disk full")
		a := c.connect(t, "a")
		if _, ok := a.desired.Digests[manifest.Analytics]; ok || len(a.desired.Digests) != 3 {
			t.Errorf("got %+v", a.desired)
		}
		a.confirm()
		c.writeErr = nil
		if c.wait(time.Minute); !strings.Contains(c.stored("a").Desired.Error, "no leader") || len(c.stored("a").Reported.Digests) != 3 {
			t.Errorf("got %+v", c.stored("a"))
		}
		c.analyticsErr = nil
		if c.wait(time.Minute); c.stored("a").Desired.Error != "" || a.desired.Digests[manifest.Analytics] == "" {
			t.Errorf("got %+v", c.stored("a"))
		}
	})
}
