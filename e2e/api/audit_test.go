package api_test

import (
	"context"
	"encoding/json"
	"log/slog"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/features/audit"
	"github.com/sluice-iot/sluice/internal/features/audit/state/chain"
	"github.com/sluice-iot/sluice/internal/httpapi"
	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/internal/lib/vfs"
	"github.com/sluice-iot/sluice/internal/node/simhost"
	"github.com/sluice-iot/sluice/shard/device"
)

// trail is an audit log whose shard is here.
type trail struct {
	t     *testing.T
	log   *audit.Log
	state *chain.State
	disk  *vfs.Mem
	mu    sync.Mutex
	looks int
}

func newTrail(t *testing.T) *trail {
	disk := vfs.NewMem()
	return &trail{t: t, log: audit.Open(slog.New(slog.DiscardHandler), disk, "audit", "n1"), state: chain.New(), disk: disk}
}

// records are those of a log, once no act is under way.
func (a *trail) records(l chain.Log) (out []audit.Record) {
	a.t.Helper()
	ctx, cancel := context.WithCancel(a.t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		a.log.Run(ctx, func(_ context.Context, request []byte) error {
			a.mu.Lock()
			defer a.mu.Unlock()
			e, err := device.ReadEntry(device.Stamp(request, 1))
			if err == nil {
				_, err = a.state.Apply(device.At{Now: 1, Level: feature.Audit}, e.Body)
			}
			return err
		})
	})
	defer running.Wait()
	defer cancel()
	a.looks++
	last := audit.Act{Log: l, Action: "look", Target: strconv.Itoa(a.looks)}
	a.log.Record(last, nil)
	for {
		b, err := a.state.Query(&a.mu, chain.AskLines(l, 0, 0, 1<<30))
		if err != nil {
			a.t.Fatal(err)
		}
		lines, _ := chain.ReadLines(b)
		out = make([]audit.Record, len(lines.Lines))
		for i, line := range lines.Lines {
			if err := json.Unmarshal(line, &out[i]); err != nil {
				a.t.Fatal(err)
			}
		}
		if n := len(out); n > 0 && out[n-1].Target == last.Target {
			return slices.DeleteFunc(out, func(r audit.Record) bool { return r.Action == last.Action })
		}
	}
}

// TestEveryChangeIsRecorded goes through all routes that need an operator or an administrator.
func TestEveryChangeIsRecorded(t *testing.T) {
	n, secrets, a := recordedNode(t)
	want := 0
	for _, role := range []rbac.Role{rbac.Operator, rbac.Admin} {
		for _, route := range strings.Split(needed[role], ",") {
			method, path, _ := strings.Cut(strings.TrimSpace(route), " ")
			if method == http.MethodGet || path == "/api/v1/feed/consumers/{name}/commit" { // commits are data
				continue
			}
			want++
			path = strings.NewReplacer("{id}", "x%2Fy", "{name}", "x%2Fy", "{sensor}", "x%2Fy", "{credential}", "c", "{command}", "c", "{job}", "x%2Fy", "{version}", "1").Replace(path)
			code := n.answers(method, path, secrets[rbac.Admin])
			got := a.records(chain.Acts)
			if len(got) != want {
				t.Fatalf("%s %s (%d): %d records, want %d", method, path, code, len(got), want)
			}
			r := got[want-1]
			if r.Who != "admin" || r.Role != rbac.Admin || r.Credential != "token" || r.From != "127.0.0.1" || r.Action == "" || strings.Contains(path, "x%2Fy") != strings.HasPrefix(r.Target, "x/y") || r.Outcome == audit.Unknown {
				t.Errorf("%s %s: %+v", method, path, r)
			}
		}
	}
	n.answers("GET", "/api/v1/tokens", secrets[rbac.Admin])
	n.answers("POST", "/api/v1/telemetry", secrets[rbac.Admin])
	if got := a.records(chain.Acts); len(got) != want {
		t.Errorf("%+v changes nothing that administrators answer for", got[want:])
	}
}

func recordedNode(t *testing.T) (*node, map[rbac.Role]string, *trail) {
	a := newTrail(t)
	n, secrets, _ := guardedWith(t, httpapi.Config{}, func(b *simhost.API) { b.Server.Audit = audit.Requests{Log: a.log} })
	return n, secrets, a
}

func TestRecordsSayWhatWasWantedAndWhy(t *testing.T) {
	n, secrets, a := recordedNode(t)
	as := []string{"Authorization", "Bearer " + secrets[rbac.Admin]}
	n.do("PUT", "/api/v1/cluster/replicas", strings.NewReader(`{"replicas":5}`), as...)
	n.do("PUT", "/api/v1/cluster/replicas", strings.NewReader(`{"replicas":"many"}`), as...)
	n.do("POST", "/api/v1/nodes/nowhere/evict", nil, as...)
	n.do("DELETE", "/api/v1/retained?filter=a%2F%23&planted=SECRET", nil, as...)
	got := a.records(chain.Acts)
	if len(got) != 4 {
		t.Fatalf("%+v", got)
	}
	for i, want := range []audit.Record{
		{Action: "replicas", Outcome: audit.Done, Details: map[string]string{"replicas": "5"}},
		{Action: "replicas", Outcome: audit.Refused, Cause: "expected"},
		{Action: "evict", Target: "nowhere", Outcome: audit.Refused, Cause: "nowhere"},
		{Action: "clear-retained", Outcome: audit.Refused, Cause: "planted", Details: map[string]string{"filter": "a/#"}},
	} {
		r := got[i]
		if r.Action != want.Action || r.Target != want.Target || r.Outcome != want.Outcome || !strings.Contains(r.Cause, want.Cause) || len(r.Details) != len(want.Details) {
			t.Errorf("got %+v, want %+v", r, want)
		}
		for k, v := range want.Details {
			if r.Details[k] != v {
				t.Errorf("got %+v, want %+v", r, want)
			}
		}
	}
	n.do("GET", "/api/v1/status", nil)
	n.do("GET", "/api/v1/status", nil, "Authorization", "Bearer PLANTED")
	n.do("GET", "/api/v1/tokens", nil, "Authorization", "Bearer "+secrets[rbac.Viewer])
	refused := a.records(chain.Refusals)
	if len(refused) != 2 || refused[0].Who != "" || refused[1].Who != "viewer" || refused[1].Target != "GET /api/v1/tokens" {
		t.Errorf("%+v", refused)
	}
}

func TestNothingIsDoneThatCannotBeRecorded(t *testing.T) {
	n, secrets, a := recordedNode(t)
	a.disk.SetHook(func(op vfs.Op) error {
		if op.Kind == vfs.OpSync {
			return http.ErrBodyNotAllowed
		}
		return nil
	})
	wantProblem(t, n.do("PUT", "/api/v1/cluster/replicas", strings.NewReader(`{"replicas":5}`), "Authorization", "Bearer "+secrets[rbac.Admin]), 503, "try another node")
	if r := n.get("/api/v1/status", "Authorization", "Bearer "+secrets[rbac.Viewer]); r.status != 200 {
		t.Errorf("looking on: %d", r.status)
	}
}
