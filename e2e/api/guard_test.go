package api_test

import (
	"context"
	"encoding/json"
	"log/slog"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/auth/httpauth"
	"github.com/sluice-iot/sluice/internal/auth/token"
	"github.com/sluice-iot/sluice/internal/httpapi"
	"github.com/sluice-iot/sluice/internal/node/simhost"
	"github.com/sluice-iot/sluice/internal/testing/testnode"
	"github.com/sluice-iot/sluice/store"
)

// needed is who may use which route. A new route has its line here.
var needed = map[rbac.Role]string{
	rbac.Anybody: `GET /healthz, GET /startupz, GET /readyz, GET /openapi.json, GET /ping, GET /health, POST /api/v1/provision, POST /api/v1/provision/certificates, POST /topics/{topic},
		GET /things/{thing}/shadow, POST /things/{thing}/shadow, DELETE /things/{thing}/shadow, GET /api/things/shadow/ListNamedShadowsForThing/{thing},
		GET /things/{thing}/jobs, GET /things/{thing}/jobs/{job}, PUT /things/{thing}/jobs/{job}, POST /things/{thing}/jobs/{job},
		GET /firmware/files/{model}/{version}/{file}, GET /{tenant}/controller/v1/{id}/softwaremodules/{module}/artifacts/{file},
		GET /{tenant}/controller/v1/{id}, PUT /{tenant}/controller/v1/{id}/configData,
		GET /{tenant}/controller/v1/{id}/deploymentBase/{action}, POST /{tenant}/controller/v1/{id}/deploymentBase/{action}/feedback,
		GET /{tenant}/controller/v1/{id}/cancelAction/{action}, POST /{tenant}/controller/v1/{id}/cancelAction/{action}/feedback`,
	rbac.Telemetry: `POST /api/v1/telemetry, POST /api/v1/telemetry/publishes, POST /api/v1/anomalies, POST /api/v1/write, POST /write, POST /api/v2/write, POST /api/v3/write_lp, GET /query, POST /query`,
	rbac.Viewer: `GET /metrics, GET /api/v1/security, GET /retainedMessage, GET /api/v1/status, GET /api/v1/ledger, GET /api/v1/log, GET /api/v1/mappings, GET /api/v1/mappings/{name},
		GET /api/v1/devices/{id}/shadow, GET /api/v1/devices/{id}/shadows, GET /api/v1/devices/{id}/shadows/{name},
		GET /api/v1/devices, GET /api/v1/devices/{id}, GET /api/v1/devices/{id}/attributes, GET /api/v1/devices/{id}/readings, GET /api/v1/devices/{id}/states, GET /api/v1/readings, GET /api/v1/sensors, GET /api/v1/export, GET /api/v1/latest, GET /api/v1/device-count, GET /api/v1/devices/{id}/expected, GET /api/v1/devices/{id}/forecast, GET /api/v1/authority,
		GET /prometheus/api/v1/query, POST /prometheus/api/v1/query, GET /prometheus/api/v1/query_range, POST /prometheus/api/v1/query_range,
		GET /prometheus/api/v1/series, POST /prometheus/api/v1/series, GET /prometheus/api/v1/labels, POST /prometheus/api/v1/labels,
		GET /prometheus/api/v1/label/{name}/values, POST /prometheus/api/v1/label/{name}/values, GET /prometheus/api/v1/format_query, POST /prometheus/api/v1/format_query,
		GET /prometheus/api/v1/query_exemplars, POST /prometheus/api/v1/query_exemplars,
		GET /prometheus/api/v1/metadata, GET /prometheus/api/v1/rules, GET /prometheus/api/v1/status/buildinfo,
		GET /api/v1/firmware/rollouts, GET /api/v1/firmware/rollouts/{id},
		GET /api/v1/firmware/keys, GET /api/v1/firmware/artefacts, GET /api/v1/firmware/artefacts/{model}/{version}, GET /api/v1/firmware/artefacts/{model}/{version}/file,
		GET /api/v1/anomalies/stream, GET /api/v1/anomalies/settings, GET /api/v1/quarantine, GET /api/v1/quarantine/{id}, GET /api/v1/deadletters, GET /api/v1/deadletters/{id},
		GET /api/v1/cluster/shards, GET /api/v1/cluster/rebalance, GET /api/v1/cluster/changes, GET /api/v1/cluster/hold, GET /api/v1/cluster/configuration,
		GET /api/v1/nodes/{id}/ok-to-stop,
		GET /api/v1/feed/consumers, GET /api/v1/feed/consumers/{name}, GET /api/v1/feed/consumers/{name}/records,
		GET /api/v1/groups, GET /api/v1/health, GET /api/v1/devices/{id}/health, GET /api/v1/devices/{id}/trace,
		GET /api/v1/rules, GET /api/v1/rules/{name}, GET /api/v1/rules/{name}/unevaluated, POST /api/v1/rules/test,
		GET /api/v1/dashboards, GET /api/v1/dashboards/{name}, GET /api/v1/diagnosis, GET /api/v1/diagnosis/summary,
		GET /api/v1/settings, GET /api/v1/settings/{kind}, POST /api/v1/settings/plan, GET /api/v1/retention, GET /api/v1/device-tags,
		GET /api/v1/devices/{id}/connection,
		GET /api/v1/sites, GET /api/v1/sites/{id},
		GET /api/v1/models, GET /api/v1/models/{name}, GET /api/v1/models/{name}/versions/{version}/file,
		GET /api/v1/peers, GET /api/v1/peers/{name}/devices/{id},
		GET /api/v1/jobs, GET /api/v1/jobs/{job}, GET /api/v1/jobs/{job}/executions, GET /api/v1/devices/{id}/jobs,
		GET /api/v1/receivers, GET /api/v1/silences, GET /api/v1/alerts, GET /api/v1/alerts/summary, GET /api/v1/alerts/{id},
		GET /api/v1/commands, GET /api/v1/commands/{command}, GET /api/v1/devices/{id}/commands, GET /api/v1/devices/{id}/commands/{command},
		GET /api/v1/usage, GET /api/v1/live, GET /api/v1/clients, GET /api/v1/clients/{id}, GET /api/v1/provisioning-templates, GET /api/v1/provisioning-templates/{name},
		GET /api/v1/device-logins, GET /api/v1/device-logins/refusals, GET /api/v1/device-authorities, POST /api/v1/device-authorities/identify, GET /api/v1/policies, GET /api/v1/policies/{name}, GET /api/v1/refusals, GET /api/v1/explain`,
	rbac.Operator: `PUT /api/v1/log, PUT /api/v1/device-tags, PUT /api/v1/mappings/{name}, DELETE /api/v1/mappings/{name}, PUT /api/v1/devices/{id}/attributes, PATCH /api/v1/devices/{id}/attributes,
		POST /api/v1/devices/{id}/shadow, PATCH /api/v1/devices/{id}/shadow, DELETE /api/v1/devices/{id}/shadow,
		POST /api/v1/devices/{id}/shadows/{name}, PATCH /api/v1/devices/{id}/shadows/{name}, DELETE /api/v1/devices/{id}/shadows/{name},
		PUT /api/v1/devices/{id}/maintenance, DELETE /api/v1/devices/{id}/maintenance, PUT /api/v1/anomalies/target,
		PUT /api/v1/anomalies/end-after, POST /api/v1/alerts/normal,
		POST /api/v1/firmware/rollouts, DELETE /api/v1/firmware/rollouts/{id}, POST /api/v1/firmware/rollouts/{id}/pause, POST /api/v1/firmware/rollouts/{id}/resume,
		POST /api/v1/firmware/rollouts/{id}/advance, POST /api/v1/firmware/rollouts/{id}/cancel, POST /api/v1/firmware/rollouts/{id}/rollback,
		PUT /api/v1/firmware/artefacts/{model}/{version}, DELETE /api/v1/firmware/artefacts/{model}/{version},
		PUT /api/v1/anomalies/ranges/{sensor}, DELETE /api/v1/anomalies/ranges/{sensor}, POST /api/v1/quarantine/replay, POST /api/v1/quarantine/{id}/replay, DELETE /api/v1/quarantine/{id},
		POST /api/v1/deadletters/{id}/replay, DELETE /api/v1/deadletters/{id}, POST /api/v1/clients/{id}/disconnect, DELETE /api/v1/clients/{id}, DELETE /api/v1/retained,
		POST /api/v1/commands, POST /api/v1/commands/{command}/cancel, POST /api/v1/devices/{id}/commands, POST /api/v1/devices/{id}/commands/{command}/cancel,
		POST /api/v1/credentials, GET /api/v1/credentials, GET /api/v1/devices/{id}/credentials, DELETE /api/v1/devices/{id}/credentials/{credential},
		DELETE /api/v1/devices/{id}, DELETE /api/v1/devices/{id}/readings, GET /api/v1/deletions, PUT /api/v1/device-authorities/{name}/revocations,
		POST /api/v1/groups/{name}/add, POST /api/v1/groups/{name}/remove, PUT /api/v1/devices/{id}/state, POST /api/v1/device-states,
		PUT /api/v1/rules/{name}, DELETE /api/v1/rules/{name},
		POST /api/v1/jobs, DELETE /api/v1/jobs/{job}, POST /api/v1/jobs/{job}/pause, POST /api/v1/jobs/{job}/resume, POST /api/v1/jobs/{job}/advance,
		POST /api/v1/jobs/{job}/rate, POST /api/v1/jobs/{job}/cancel, POST /api/v1/jobs/{job}/executions/{id}/cancel,
		PUT /api/v1/feed/consumers/{name}, DELETE /api/v1/feed/consumers/{name}, POST /api/v1/feed/consumers/{name}/commit,
		POST /api/v1/feed/consumers/{name}/seek, POST /api/v1/feed/consumers/{name}/accept-loss,
		POST /api/v1/nodes/{id}/shed, POST /api/v1/sessions/prune,
		GET /api/v1/store/deletion-effects,
		DELETE /api/v1/models/{name}, POST /api/v1/models/{name}/assign, POST /api/v1/models/{name}/unassign,
		POST /api/v1/models/{name}/versions, DELETE /api/v1/models/{name}/versions/{version},
		PUT /api/v1/peers/{name}, DELETE /api/v1/peers/{name}, PUT /api/v1/anomalies/min-changes/{sensor},
		PUT /api/v1/dashboards/{name}, DELETE /api/v1/dashboards/{name},
		POST /api/v1/receivers/{name}/test, POST /api/v1/silences, DELETE /api/v1/silences/{id},
		POST /api/v1/alerts/ack, POST /api/v1/settings,
		POST /api/v1/mappings/test,
		POST /api/v1/sites, POST /api/v1/sites/{id}/code, PATCH /api/v1/sites/{id}, DELETE /api/v1/sites/{id},
		GET /api/v1/claims, POST /api/v1/claims, DELETE /api/v1/claims/{name},
		POST /api/v1/nodes/{id}/drain, DELETE /api/v1/nodes/{id}/drain`,
	rbac.Admin: `GET /api/v1/retained, GET /retainedMessage/{topic},
		POST /api/v1/groups/{name}/grant-history, POST /api/v1/groups/{name}/revoke-history,
		POST /api/v1/nodes/{id}/evict, PUT /api/v1/cluster/replicas, POST /api/v1/cluster/init, POST /api/v1/shards/{id}/accept-loss,
		GET /api/v1/security/lockouts, POST /api/v1/security/close, POST /api/v1/security/open,
		GET /api/v1/messages, POST /api/v1/messages,
		POST /api/v1/cluster/leave, POST /api/v1/cluster/resume, POST /api/v1/users/{name}/logout,
		PUT /api/v1/cluster/changes/{name}, DELETE /api/v1/cluster/changes/{name},
		POST /api/v1/cluster/upgrade, PUT /api/v1/cluster/shards, DELETE /api/v1/cluster/shards/resize,
		PUT /api/v1/retention, DELETE /api/v1/retention, POST /api/v1/retention/resume,
		GET /api/v1/store/migration, PUT /api/v1/store/migration, DELETE /api/v1/store/migration,
		POST /api/v1/firmware/keys, DELETE /api/v1/firmware/keys/{name},
		PUT /api/v1/receivers/{name}, DELETE /api/v1/receivers/{name},
		POST /api/v1/device-authorities, DELETE /api/v1/device-authorities/{name}, PUT /api/v1/provisioning-templates/{name}, DELETE /api/v1/provisioning-templates/{name},
		GET /api/v1/backup, PUT /api/v1/backup/latest, GET /api/v1/backup/firmware/{sha256}, GET /api/v1/backup/shards/{shard}/files, GET /api/v1/backup/shards/{shard}/log, GET /api/v1/backup/shards/{shard}/snapshot,
		POST /api/v1/restore, POST /api/v1/restore/finish, PUT /api/v1/restore/firmware/{sha256}, PUT /api/v1/restore/shards/{shard}/files, PUT /api/v1/restore/shards/{shard}/snapshot,
		GET /api/v1/feed/sinks, PUT /api/v1/feed/sinks/{name}, DELETE /api/v1/feed/sinks/{name},
		GET /api/v1/feed/sources, PUT /api/v1/feed/sources/{name}, DELETE /api/v1/feed/sources/{name},
		GET /api/v1/tokens, POST /api/v1/tokens, DELETE /api/v1/tokens/{name}, PUT /api/v1/device-logins, GET /api/v1/audit, GET /api/v1/audit/check, GET /api/v1/audit/limits, PUT /api/v1/audit/limits, POST /api/v1/authority, POST /api/v1/authority/replacement, POST /api/v1/invitations, PUT /api/v1/policies/{name}, DELETE /api/v1/policies/{name}`,
}

// forDevices matches the routes that check the credentials of devices by themselves.
var forDevices = regexp.MustCompile(`/things/|/topics/|/controller/|/provision|/firmware/files/`)

// guarded is a node with a token for each role.
func guarded(t *testing.T, cfg httpapi.Config) (n *node, secrets map[rbac.Role]string, tokens *token.Tokens) {
	t.Helper()
	return guardedWith(t, cfg, func(*simhost.API) {})
}

func guardedWith(t *testing.T, cfg httpapi.Config, change func(*simhost.API)) (n *node, secrets map[rbac.Role]string, tokens *token.Tokens) {
	t.Helper()
	tokens, err := token.Open(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	secrets, texts := map[rbac.Role]string{rbac.None: ""}, map[string]string{}
	for _, role := range rbac.Roles[1:] {
		secret, one, err := token.Make(role, time.Hour, time.Now())
		if err != nil {
			t.Fatal(err)
		}
		secrets[role], texts[string(role)] = secret, one.Text()
	}
	if err := tokens.Set(texts); err != nil {
		t.Fatal(err)
	}
	guard := func(api *simhost.API) {
		api.Server.Guard = httpauth.New(slog.New(slog.DiscardHandler), httpauth.Config{Anonymous: rbac.None, Settled: func() bool { return true }}, tokens, nil)
	}
	n = startWith(t, testnode.Options{Config: cfg, Rewire: []func(*simhost.API){guard, change}, LogLevel: slog.LevelDebug})
	return n, secrets, tokens
}

// TestEveryRouteIsForItsRolesAlone goes through all routes with all roles.
func TestEveryRouteIsForItsRolesAlone(t *testing.T) {
	n, secrets, _ := guarded(t, httpapi.Config{})
	var doc struct {
		Paths map[string]map[string]struct{ Security []map[string][]string }
	}
	if err := json.Unmarshal([]byte(n.get("/openapi.json").body), &doc); err != nil {
		t.Fatal(err)
	}
	routes := map[string]rbac.Role{"GET /metrics": rbac.Viewer, "GET /openapi.json": rbac.Anybody} // which the document leaves out
	for path, methods := range doc.Paths {
		for method, op := range methods {
			role := rbac.Anybody
			if len(op.Security) > 0 {
				role = rbac.Role(op.Security[0]["token"][0])
			}
			routes[strings.ToUpper(method)+" "+path] = role
		}
	}
	for role, list := range needed {
		for _, route := range strings.Split(list, ",") {
			route = strings.TrimSpace(route)
			if got, ok := routes[route]; !ok || got != role {
				t.Errorf("%s is for %q, want %s", route, got, role)
			}
			for shown, secret := range secrets {
				if role == rbac.Anybody && forDevices.MatchString(route) {
					break
				}
				method, path, _ := strings.Cut(route, " ")
				path = strings.NewReplacer("{id}", "1", "{name}", "n", "{sensor}", "s", "{credential}", "c", "{topic}", "t").Replace(path)
				got := n.answers(method, path, secret)
				want := 0 // anything else
				if !shown.May(role) {
					want = map[bool]int{true: http.StatusUnauthorized, false: http.StatusForbidden}[secret == ""]
				}
				if refused := got == 401 || got == 403; got != want && (refused || want != 0) {
					t.Errorf("%s as %s: %d, want %d", route, shown, got, want)
				}
			}
			delete(routes, route)
		}
	}
	for _, route := range slices.Sorted(maps.Keys(routes)) {
		t.Errorf("%s is not in this test: who may use it?", route)
	}
}

// answers sends a request and reads no more than the status: some answers do not end.
func (n *node) answers(method, path, secret string) int {
	n.t.Helper()
	ctx, cancel := context.WithCancel(n.t.Context())
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, method, n.url+path, nil)
	if err != nil {
		n.t.Fatal(err)
	}
	if secret != "" {
		req.Header.Set("Authorization", "Bearer "+secret)
	}
	res, err := n.http.Do(req)
	if err != nil {
		n.t.Fatalf("%s %s: %v", method, path, err)
	}
	_ = res.Body.Close()
	return res.StatusCode
}

func TestRefusalsAreInTheFormOfTheRoute(t *testing.T) {
	n, secrets, _ := guarded(t, httpapi.Config{})
	r := n.get("/api/v1/devices")
	wantProblem(t, r, 401, "a token is required")
	if got := r.header.Values("WWW-Authenticate"); !slices.Equal(got, []string{`Bearer realm="sluice"`, `Basic realm="sluice"`}) {
		t.Errorf("WWW-Authenticate: %q", got)
	}
	r = n.get("/api/v1/devices", "Authorization", "Bearer x")
	wantProblem(t, r, 401, "unknown token")
	if got := r.header.Get("WWW-Authenticate"); !strings.Contains(got, `error="invalid_token"`) {
		t.Errorf("WWW-Authenticate: %q", got)
	}
	wantProblem(t, n.get("/api/v1/devices", "Authorization", "Bearer "+secrets[rbac.Telemetry]), 403, "requires the role viewer, but telemetry has the role telemetry")
	if r := n.do("POST", "/write", strings.NewReader("a b=1")); r.status != 401 || !strings.Contains(r.body, `{"error":"a token is required`) {
		t.Errorf("InfluxDB 1: %d %s", r.status, r.body)
	}
	if r := n.do("POST", "/api/v2/write", strings.NewReader("a b=1"), "Authorization", "Token x"); r.status != 401 || !strings.Contains(r.body, `"code":"unauthorized","message":"unknown token`) {
		t.Errorf("InfluxDB 2: %d %s", r.status, r.body)
	}
	wantProblem(t, n.get("/no/such/route"), 404)
}

// TestStreamsEndWithTheirToken: nobody goes on reading with a token that was revoked.
func TestStreamsEndWithTheirToken(t *testing.T) {
	n, secrets, tokens := guarded(t, httpapi.Config{Heartbeat: 10 * time.Millisecond})
	req, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, n.url+"/api/v1/anomalies/stream", nil)
	req.Header.Set("Authorization", "Bearer "+secrets[rbac.Viewer])
	res, err := n.http.Do(req)
	if err != nil || res.StatusCode != 200 {
		t.Fatal(err, res)
	}
	defer res.Body.Close()
	ended := atomic.Bool{}
	done := make(chan struct{})
	go func() {
		defer close(done)
		for b := make([]byte, 1024); ; {
			if _, err := res.Body.Read(b); err != nil {
				ended.Store(true)
				return
			}
		}
	}()
	time.Sleep(50 * time.Millisecond)
	if ended.Load() {
		t.Fatal("the stream ends while the token is good")
	}
	_ = tokens.Set(nil)
	<-done
}

// TestSecretsAreNeverWrittenDown not even by a panic, at the most talkative level of the log.
func TestSecretsAreNeverWrittenDown(t *testing.T) {
	n, secrets, _ := guarded(t, httpapi.Config{})
	n.cluster.Inject(testnode.Faults{Readings: func(context.Context, store.Query) ([]store.Point, error) { panic("planted") }})
	const planted = "PLANTED-SECRET"
	var answers strings.Builder
	say := func(r reply) { answers.WriteString(r.body) }
	say(n.get("/api/v1/devices/d/readings", "Authorization", "Bearer "+secrets[rbac.Viewer]))
	for _, shown := range []string{"Bearer " + planted, "Token " + planted, "Basic " + planted, planted} {
		say(n.get("/api/v1/status", "Authorization", shown))
		say(n.get("/api/v1/nowhere", "Authorization", shown))
	}
	say(n.do("POST", "/write?p="+planted, strings.NewReader("a b=1")))
	say(n.do("POST", "/write?p="+secrets[rbac.Telemetry], strings.NewReader("no points")))
	say(n.get("/metrics", "Authorization", "Bearer "+secrets[rbac.Viewer]))
	log := n.cluster.Log()
	if !strings.Contains(log, "handler panicked") || !strings.Contains(log, "request completed") {
		t.Fatalf("the log has no panic, or no requests:\n%s", log)
	}
	for _, secret := range []string{planted, secrets[rbac.Viewer], secrets[rbac.Telemetry]} {
		if strings.Contains(log, secret) || strings.Contains(answers.String(), secret) {
			t.Errorf("%s is written down", secret)
		}
	}
}
