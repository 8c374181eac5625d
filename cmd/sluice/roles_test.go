package main

import (
	"bytes"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/alecthomas/kong"

	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/connect"
	"github.com/sluice-iot/sluice/cmd/sluice/internal/root"
	"github.com/sluice-iot/sluice/internal/auth"
	"github.com/sluice-iot/sluice/internal/auth/httpauth"
	"github.com/sluice-iot/sluice/internal/httpapi"
	"github.com/sluice-iot/sluice/internal/node/simhost"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
	"github.com/sluice-iot/sluice/internal/testing/testnode"
)

// asked are arguments with which each command asks the API for all that it can ask. A new command has its line here.
var asked = map[string]string{
	"settings kinds": "", "settings list": "rule", "settings export": "rule", "settings show": "rule r", "settings delete": "rule r", "notify show": "r", "peers show": "p",
	"apply": "-", "feed sink show": "-", "feed source show": "-", // the kinds decide: TestApplySettings in e2e
	"trace":  "d",
	"promql": "1",
	"sub":    "--for 1ms", "pub": "t x", "device connect": "d",
	"forecast":   "wrong",
	"export":     "",
	"audit list": "", "audit export": "", "audit verify": "", "audit limits": "",
	"status": "", "nodes list": "", "nodes evict": "n1", "shards list": "", "shards accept-loss": "1",
	"device list": "", "device show": "d", "device latest": "", "device attributes get": "d", "device attributes set": "d a=b",
	"device register": "d --token", "device credentials": "d", "device revoke": "d c", "device delete": "d", "device deleted": "",
	"device timeline": "d --sensor t", "device delete-readings": "wrong --sensor t --from @0 --to now --confirm",
	"shadow get": "d", "shadow update": "d --desired {}", "shadow delete": "d", "shadow list": "d",
	"retention list": "", "retention set": "--keep 1d", "retention delete": "", "retention resume": "", "database move": "--status",
	"model add": "FILE", "model assign": "m --all", "model unassign": "m --all", "model list": "", "model show": "m", "model delete": "m",
	"model get": "m -o FILE.model", "model try": "m --device d", "model features": "--device d --features t",
	"model train":         "-", // it needs a history, then does what add does
	"mapping device-tags": "name",
	"database draft-view": "v", "database draft-table": "v",
	"clients limit":       "c --messages 1",
	"clients block":       "c",
	"clients restraints":  "",
	"alert normal":        "1",
	"anomalies end-after": "30d",
	"device logins":       "learn",
	"nodes usage":         "",
	"clients prune":       "--prefix p",
	"job prune":           "-", // only lists as long as no job matches
	"dashboard add":       "-", // it needs to read the dashboard: TestDashboardIsBuiltAndSharedOnTheCommandLine in e2e
	"dashboard list":      "",
	"dashboard link":      "d",
	"dashboard show":      "d",
	"dashboard delete":    "d",
	"top":                 "--count 1",
	"device health":       "", "device suspend": "d", "device retire": "d", "device activate": "d", "group list": "", "group show": "g", "group add": "g d", "group remove": "g d",
	"group grant-history": "g d", "group revoke-history": "g d",
	"rule list": "", "rule show": "r", "rule set": "r t>1", "rule delete": "r", "rule test": "t>1",
	"alert list": "", "alert show": "1", "alert summary": "", "alert ack": "1",
	"device import": "-", // it needs a CSV file, then does what register does
	"query":         "d", "anomalies maintenance": "d --clear", "anomalies target": "2", "anomalies range": "t --clear",
	"anomalies min-change": "t 1", "sensor list": "", "sensor suggest": "", "peers list": "", "peers set": "p --sensors t", "peers delete": "p",
	"feed sink list": "", "feed sink delete": "s", "feed sink set": "s --kafka 127.0.0.1:1 --topic t --no-wait",
	"feed source list": "", "feed source delete": "s", "feed source set": "s --kafka 127.0.0.1:1 --topic t --no-wait",
	"mapping list": "", "mapping show": "m", "mapping set": "--ready zigbee2mqtt", "mapping delete": "m",
	"policy list": "", "policy show": "p", "policy set": "p FILE", "policy delete": "p", "policy test": "d publish t", "policy refusals": "",
	"policy import":   "-", // it needs a policy of AWS, then does what put does
	"aws import":      "-", // it needs lists of AWS, then does what device import, attributes set and policy set do
	"quarantine list": "", "quarantine replay": "1", "quarantine drop": "1",
	"template list": "", "template show": "t", "template set": "t FILE", "template delete": "t",
	"firmware key add": "FILE", "firmware key list": "", "firmware key delete": "k", "firmware upload": "m 1 FILE --signature AA==",
	"firmware rollout start": "m 1", "firmware rollout list": "", "firmware rollout show": "r", "firmware rollout pause": "r", "firmware rollout resume": "r",
	"firmware rollout advance": "r", "firmware rollout cancel": "r", "firmware rollout rollback": "r", "firmware rollout delete": "r",
	"firmware list": "", "firmware show": "m 1", "firmware download": "m 1 FILE", "firmware delete": "m 1",
	"gateway create": "s --devices d", "gateway code": "s", "gateway list": "", "gateway show": "s", "gateway set": "s --devices d", "gateway delete": "s",
	"gateway config get": "s", "gateway config set": "-", "gateway config retry": "-", "gateway config delete": "-", // they need a site, then update its shadow
	"claim create": "t", "claim list": "", "claim revoke": "c",
	"notify list": "", "notify test": "r", "notify delete": "r", "notify silence add": "--device d --for 1h", "notify silence list": "", "notify silence delete": "s",
	"notify set mail": "r --smtp 127.0.0.1:25 --from a@b --to c@d", "notify set slack": "r", "notify set alertmanager": "r", "notify set webhook": "r",
	"ca list": "", "ca add": "FILE --name f --device {serial}", "ca revoked": "f FILE", "ca delete": "f", "ca test": "FILE", "clients refusals": "",
	"clients list": "", "clients show": "c", "clients disconnect": "c", "retained list": "", "retained delete": "a --confirm",
	"deadletter list": "", "deadletter show": "1", "deadletter replay": "1", "deadletter drop": "1",
	"import": "FILE --state none", "simulate": "--duration 1ms", "log level": "debug", "cluster init": "", "cluster replicas": "3", "drain": "n1",
	"shards resize": "2", "rebalance": "--dry-run", "nodes remove": "n1", "nodes ok-to-stop": "n1", "cluster changes": "",
	"feed create": "c", "feed read": "c", "feed consumers": "", "feed seek": "c latest", "feed accept-loss": "c", "feed delete": "c",
	"command send": "d x", "command list": "", "command show": "d c", "command cancel": "d c",
	"cluster config": "", "user logout": "u",
	"cluster resume":         "-", // it needs an active hold
	"cluster upgrade check":  "",
	"cluster upgrade finish": "", "cluster upgrade status": "", "cluster upgrade nodes": "-", // it needs nodes that can be restarted
	"cluster security show": "", "cluster security close": "--confirm", "cluster security open": "--anonymous viewer",
	"token create": "ci --role viewer", "token list": "", "token revoke": "ci",
	"cluster invite": "n3", "cert authority show": "", "cert authority create": "", "cert authority replace": "begin",
	"job create": "j --device d --document {}", "job list": "", "job show": "j", "job executions": "j", "job pause": "j", "job resume": "j",
	"job advance": "j --to 1", "job rate": "j 1", "job cancel": "j", "job delete": "j",
	"probe": "live", "kubernetes prepare": "-", "kubernetes stop": "-", // they need a pod
	"backup create": "FILE.backups --unencrypted", "backup restore": "-", // it needs a backup; all its routes are for admins
	"archive restore": "-",                           // it needs an archive, then asks what import asks
	"bench load run":  "-", "bench load remove": "-", // they need a fleet file, and change a policy
}

// rolesAsked is a guard that gives everybody one role, and remembers whether that was too little.
type rolesAsked struct {
	mu      sync.Mutex
	role    rbac.Role
	refused rbac.Role // what was needed
}

func (g *rolesAsked) Allow(_ *http.Request, need rbac.Role) *httpauth.Refusal {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.role.May(need) {
		return nil
	}
	g.refused = need
	return &httpauth.Refusal{Status: http.StatusForbidden, Text: "no"}
}

func (g *rolesAsked) Who(*http.Request) auth.Principal { return auth.Principal{} }

func (g *rolesAsked) Require(r *http.Request, need rbac.Role) *httpauth.Refusal {
	return g.Allow(r, need)
}

func (g *rolesAsked) Scope(*http.Request) *rbac.Scope { return nil }

func (g *rolesAsked) Prepare(r *http.Request, _ int64) *http.Request { return r }

// refusingAudit ends every change after its role has been checked, so that no command alters the node.
type refusingAudit struct{ httpapi.Auditor }

func (refusingAudit) Begin(httpapi.Act) (httpapi.AuditEntry, error) {
	panic("the test allows no change")
}

// brokerlessStatus names no MQTT address, so that commands that publish end before they connect to one.
func brokerlessStatus(w http.ResponseWriter, r *http.Request, own http.Handler) {
	response := httptest.NewRecorder()
	own.ServeHTTP(response, r)
	maps.Copy(w.Header(), response.Header())
	w.WriteHeader(response.Code)
	w.Write(bytes.ReplaceAll(response.Body.Bytes(), []byte(`"127.0.0.1:1883"`), []byte(`""`)))
}

// TestCommandsNameTheRoleThatTheyNeed: no less is enough, and no more is needed.
func TestCommandsNameTheRoleThatTheyNeed(t *testing.T) {
	testenv.Long(t)
	guard := &rolesAsked{}
	cluster := testnode.Start(t, testnode.Options{Rewire: []func(*simhost.API){func(api *simhost.API) {
		api.Server.Guard = guard
		api.Server.Audit = refusingAudit{api.Server.Audit}
	}}})
	cluster.Inject(testnode.Faults{Routes: map[string]func(http.ResponseWriter, *http.Request, http.Handler){"GET /api/v1/status": brokerlessStatus}})
	srv := cluster.Server
	file := filepath.Join(t.TempDir(), "rows.ndjson")
	if err := os.WriteFile(file, []byte(`{"device_id":"d","timestamp":"2026-01-23T15:24:46Z","sensors":{"t":1}}`+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	rest := maps.Clone(asked)
	for _, leaf := range kong.Must(&root.Commands{}).Model.Leaves(false) {
		name := leaf.Path()
		name = strings.Join(slices.DeleteFunc(strings.Fields(name), func(s string) bool { return strings.ContainsAny(s, "<[=") }), " ")
		role := rbac.Role(leaf.Tag.Get("role"))
		if !slices.ContainsFunc(leaf.Flags, func(f *kong.Flag) bool { return f.Name == "api" }) {
			if role != "" {
				t.Errorf("%s asks no API, and names the role %s", name, role)
			}
			continue
		}
		args, known := asked[name]
		if delete(rest, name); !known || role == "" {
			t.Errorf("%q names the role %q, and has arguments in this test: %v; it needs both", name, role, known)
			continue
		}
		for _, has := range rbac.Roles {
			if args == "-" {
				break
			}
			cluster.InsertSeries("wrong", "t", 1e6, 1.0)
			guard.role, guard.refused = has, ""
			web := httptest.NewServer(srv.Handler())
			t.Setenv("SLUICE_API", web.URL)
			run(append(strings.Fields(name), strings.Fields(strings.ReplaceAll(args, "FILE", file))...))
			web.Close() // waits for canceled requests, which would otherwise be judged under the next role
			if may := has.May(role); may != (guard.refused == "") {
				t.Errorf("%s names the role %s; as %s it is refused for want of %q", name, role, has, guard.refused)
			}
		}
	}
	for name := range rest {
		t.Errorf("there is no command %s", name)
	}
}

func TestTheTokenComesFromTheFirstPlaceThatHasOne(t *testing.T) {
	home := t.TempDir()
	t.Setenv("HOME", home)
	t.Setenv("XDG_CONFIG_HOME", "")
	write := func(name, text string, mode os.FileMode) string {
		path := filepath.Join(home, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), mode); err != nil {
			t.Fatal(err)
		}
		return path
	}
	expect := func(a connect.APIFlags, want, wantErr string) {
		t.Helper()
		if got, err := a.Token(); got != want || (err == nil) != (wantErr == "") || err != nil && !strings.Contains(err.Error(), wantErr) {
			t.Errorf("%q, %v; want %q, %q", got, err, want, wantErr)
		}
	}
	expect(connect.APIFlags{}, "", "")
	write(".config/sluice/token", "", 0o600) // as the shell leaves it for sluice token create ... > FILE
	expect(connect.APIFlags{}, "", "")
	own := write(".config/sluice/token", "own\n", 0o600)
	expect(connect.APIFlags{}, "own", "")
	t.Setenv("SLUICE_TOKEN", "variable")
	expect(connect.APIFlags{}, "variable", "")
	expect(connect.APIFlags{TokenFile: write("named", " named \n", 0o600)}, "named", "")
	expect(connect.APIFlags{TokenFile: write("empty", "\n", 0o600)}, "", "contains no token")
	expect(connect.APIFlags{TokenFile: filepath.Join(home, "none")}, "", "no such file")

	t.Setenv("SLUICE_TOKEN", "")
	web := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") != "Bearer own" {
			t.Errorf("the token arrives as %q", r.Header)
		}
		w.WriteHeader(http.StatusUnauthorized)
	}))
	defer web.Close()
	t.Setenv("SLUICE_API", web.URL)
	if err := os.Remove(own + ".origins"); err != nil { // the token is bound to the default address
		t.Fatal(err)
	}
	if err := os.Chmod(own, 0o644); err != nil {
		t.Fatal(err)
	}
	_, stderr, code := sluice(t, "", "status", "--api", web.URL)
	if code != 1 || !strings.Contains(stderr, "chmod 600 "+own) || !strings.Contains(stderr, "SLUICE_TOKEN") || strings.Contains(stderr, "Bearer") {
		t.Errorf("exit code %d, it says\n%s", code, stderr)
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	go func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			conn.Close()
		}
	}()
	own = l.Addr().String() // it answers nothing
	for _, address := range []string{"http://x:PLANTED@" + own, "http://x:PLANTED@127.0.0.1:port", "x:PLANTED@" + own} {
		if stdout, stderr, code := sluice(t, "", "status", "--api", address); code != 1 || strings.Contains(stdout+stderr, "PLANTED") {
			t.Errorf("exit code %d, it says\n%s", code, stderr)
		}
	}
}
