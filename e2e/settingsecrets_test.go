package e2e

import (
	"encoding/json"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
)

// settingsWithSecrets has s3cret outside the secret fields. operatorAt.run fails if that word is printed.
const settingsWithSecrets = `
kind: template
name: lamps
spec: |
  Parameters: {N: {Type: String}}
  Resources: {thing: {Type: "AWS::IoT::Thing", Properties: {ThingName: {Ref: N}}}}
  DeviceConfiguration: {WifiPassword: s3cret-wifi}
  Sluice: {Hook: https://127.0.0.1:9/s3cret}
---
kind: template
name: escaped
spec: |
  {"Parameters": {"N": {"Type": "String"}}, "Sluice": {"Hook": "https:\/\/127.0.0.1:9\/s3cret"},
   "Resources": {"thing": {"Type": "AWS::IoT::Thing", "Properties": {"ThingName": {"Ref": "N"}}}}}
---
kind: rule
name: upload
spec: {condition: v > 1, on_open: {command: upload, payload: {url: "https://127.0.0.1:9/?sig=s3cret", password: s3cret}}}
---
kind: mapping
name: lamps
spec: |
  # from https://me:s3cret@127.0.0.1:9/formats
  rules: [{topic: 'x/{device}'}]
---
kind: receiver
name: mail
spec: {type: mail, server: '127.0.0.1:9', from: a@example.net, to: [b@example.net], username: a, match: {rules: [upload]},
  oauth_token_url: 'https://127.0.0.1:9/token?key=s3cret', oauth_client_id: a, oauth_client_secret: {value: s3cret}}
`

// routesOf lists the routes of the API, as METHOD PATH.
func routesOf(t *testing.T, n *devcluster.Node) (routes []string) {
	t.Helper()
	_, text := requestAs(t, "", "GET", n.URL()+"/openapi.json", "")
	_, body, _ := strings.Cut(text, "\n")
	var document struct{ Paths map[string]map[string]any }
	if err := json.Unmarshal([]byte(body), &document); err != nil {
		t.Fatal(err)
	}
	for path, methods := range document.Paths {
		for method := range methods {
			routes = append(routes, strings.ToUpper(method)+" "+path)
		}
	}
	slices.Sort(routes)
	return append(routes, "GET /metrics")
}

var pathParameter = regexp.MustCompile(`\{\w+\}`)

// closedNode starts a closed cluster of one node.
func closedNode(t *testing.T, change ...func(*devcluster.Options)) operatorAt {
	t.Helper()
	n := testcluster.Start(t, append(change, func(o *devcluster.Options) {
		o.Nodes = 1
		o.Shards = 2
		o.Environ = append(o.Environ, "SLUICE_HTTP_AUTH_ANONYMOUS=none", "SLUICE_CLUSTER_INIT_CLOSED=true")
	})...).Nodes()[0]
	return operatorAt{t, n, []string{"SLUICE_TOKEN=" + newToken(t, n, "root --role admin")}}
}

func newToken(t *testing.T, n *devcluster.Node, args string) string {
	t.Helper()
	return strings.TrimSpace(runAsOwner(t, n, strings.Fields("token create "+args)...))
}

func TestNoSecretReachesAnExportOrAViewer(t *testing.T) {
	testcluster.Simulate(t, testNoSecretReachesAnExportOrAViewer)
}

func testNoSecretReachesAnExportOrAViewer(t *testing.T) {
	admin := closedNode(t)
	n := admin.node
	admin.run(0, settingsWithSecrets, "apply -f - --confirm")
	exported := admin.run(0, "", "settings export", "${env:TEMPLATE_LAMPS_SECRET_2}")
	admin.run(0, exported, "apply -f - --check", "the stored secret is kept")
	changed := strings.Replace(exported, "WifiPassword", "Visible", 1)
	admin.run(1, changed, "apply -f - --dry-run", "is not set")
	admin.env = append(admin.env, "TEMPLATE_LAMPS_SECRET_1=s3cret-wifi", "TEMPLATE_LAMPS_SECRET_2=https://127.0.0.1:9/s3cret-2")
	admin.run(0, exported, "apply -f -", "changed secrets: TEMPLATE_LAMPS_SECRET_2")
	root := newToken(t, n, "second --role admin")
	_, stored := requestAs(t, root, "GET", n.URL()+"/api/v1/provisioning-templates/lamps", "")
	wants(t, "the stored template", stored, "{Hook: https://127.0.0.1:9/s3cret-2}")
	const gateway = `{"state":{"desired":{"config":"clients:\n- password: s3cret"}}}`
	if status, text := requestAs(t, root, "POST", n.URL()+"/api/v1/devices/edge/shadows/edge", gateway); status != 200 {
		t.Fatal(text)
	}

	checkDeclaredSecrets(t, admin)
	viewer := newToken(t, n, "viewer --role viewer")
	for _, route := range append(routesOf(t, n), "GET /things/edge/shadow?name=edge", "GET /rules/edit?rule=upload", "GET /rules", "GET /notifications") {
		path, isGet := strings.CutPrefix(route, "GET ")
		if !isGet || strings.HasSuffix(path, "/stream") {
			continue
		}
		var paths []string
		for _, name := range []string{"lamps", "escaped", "upload", "edge", "template", "rule", "receiver", "mapping"} {
			paths = append(paths, pathParameter.ReplaceAllString(path, name))
		}
		for _, path := range slices.Compact(paths) {
			if status, text := requestAs(t, viewer, "GET", n.URL()+path, ""); status == 0 || strings.Contains(text, "s3cret") {
				t.Errorf("%s: %d %.1000s", path, status, text)
			}
		}
	}
}

func checkDeclaredSecrets(t *testing.T, admin operatorAt) {
	const rule = "{kind: rule, name: lamps, spec: {condition: v > 1, on_open: {command: join, payload: {wifi_pass: s3cret, PIN: 735182}}}}"
	admin.run(0, "{kind: secret-fields, spec: {names: [wifi_pass, pin]}}\n---\n"+rule, "apply -f -")
	exported := admin.run(0, "", "settings export", "${env:RULE_LAMPS_SECRET_1_NUMBER}", "${env:RULE_LAMPS_SECRET_2}")
	if strings.Contains(exported, "735182") {
		t.Errorf("the export has the PIN: %s", exported)
	}
	admin.env = append(admin.env, "RULE_LAMPS_SECRET_1_NUMBER=735182", "RULE_LAMPS_SECRET_2=s3cret")
	admin.run(0, exported, "apply -f - --check")
	admin.run(1, "{kind: secret-fields, spec: {names: [pin]}}", "apply -f -", "would show the values of wifi_pass")
}
