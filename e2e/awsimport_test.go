package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

// importing is a node and the lists of one thing, lamp, whose policy allows everything on the topics dt/*.
type importing struct {
	t     *testing.T
	n     *devcluster.Node
	lists string
}

var importedCertificate = strings.Repeat("a1", 32)

func newImporting(t *testing.T) *importing {
	n := testcluster.Start(t, func(o *devcluster.Options) { o.Nodes, o.Shards = 1, 1 }).Nodes()[0]
	im := &importing{t, n, awsLists(t, "lamp", importedCertificate, strings.Repeat("b2", 32))}
	for _, list := range []string{"things", "policies", "thing-groups"} { // only the script reads these
		if err := os.Remove(filepath.Join(im.lists, "list-"+list+".names")); err != nil {
			t.Fatal(err)
		}
	}
	im.changeAtAWS("get-policy=lamps.json", `Receive\"],\"Resource\":\"*`, `Receive\"],\"Resource\":\"arn:aws:iot:eu-west-1:123456789012:topic/dt/*`)
	return im
}

func (im *importing) changeAtAWS(file, from, to string) {
	path := filepath.Join(im.lists, file)
	text, err := os.ReadFile(path)
	if err == nil {
		err = os.WriteFile(path, []byte(strings.Replace(string(text), from, to, 1)), 0o600)
	}
	if err != nil || !strings.Contains(string(text), from) {
		im.t.Fatalf("replace %q in %s: %v", from, file, err)
	}
}

func (im *importing) run(flags ...string) string {
	im.t.Helper()
	return runAsOwner(im.t, im.n, append([]string{"aws", "import", im.lists}, flags...)...)
}

// allows checks on which of some topics a device may publish.
func (im *importing) allows(when, device, want string) {
	im.t.Helper()
	var got []string
	for _, topic := range []string{"dt/a", "new/a", "devices/door/telemetry"} {
		if out, _, _ := try(im.t, append([]string{"policy", "test", device, "publish", topic}, adminOf(im.n)...)...); strings.HasPrefix(out, "allowed") {
			got = append(got, topic)
		}
	}
	if strings.Join(got, " ") != want {
		im.t.Errorf("%s: %s may publish on %q, want %q", when, device, got, want)
	}
}

func TestImportKeepsAClosedClusterClosed(t *testing.T) {
	testcluster.Simulate(t, testImportKeepsAClosedClusterClosed)
}

func testImportKeepsAClosedClusterClosed(t *testing.T) {
	im := newImporting(t)
	runAsOwner(t, im.n, "device", "logins", "required", "--force")
	wants(t, "import", im.run(), "policies are enforced")
	im.allows("with required logins", "lamp", "dt/a")
	im.allows("with required logins", "native", "")
	fails(t, im.n, "is in force", "policy", "import", filepath.Join(im.lists, "get-policy=lamps.json"), "--name", "aws-lamps", "--dry-run", "--leave-out")
}

func TestRepeatedImportKeepsWhatOperatorsDecided(t *testing.T) {
	testcluster.Simulate(t, testRepeatedImportKeepsWhatOperatorsDecided)
}

func testRepeatedImportKeepsWhatOperatorsDecided(t *testing.T) {
	im := newImporting(t)
	sluice := func(args ...string) string { t.Helper(); return runAsOwner(t, im.n, args...) }
	wants(t, "import", im.run(), "are not enforced yet")
	im.allows("at first", "lamp", "dt/a new/a devices/door/telemetry")
	sluice("policy", "set", "other", fileWith(t, "rules: []"))
	im.allows("beside another policy", "lamp", "dt/a")
	sluice("policy", "delete", "other")

	im.run("--enforce")
	im.changeAtAWS("get-policy=lamps.json", "topic/dt/", "topic/new/")
	im.run()
	im.allows("after a change at AWS", "lamp", "new/a")

	sluice("policy", "set", "other", fileWith(t, "rules: []"))
	for decision, args := range map[string][]string{
		"edited in this cluster":    {"policy", "set", "aws-lamps", fileWith(t, "rules: []")},
		"removed from this cluster": {"policy", "delete", "aws-lamps"},
		"":                          {"device", "attributes", "set", "lamp", "fleet.policy=none"},
	} {
		sluice(args...)
		wants(t, "import", im.run("--enforce"), decision)
		im.allows(strings.Join(args, " "), "lamp", "")
		im.run("--overwrite")
		im.allows("with --overwrite", "lamp", "new/a")
	}

	sluice("device", "suspend", "lamp")
	im.run()
	wants(t, "state", sluice("device", "health", "lamp"), "suspended")
	sluice("device", "delete", "lamp")
	wants(t, "import", im.run(), "deleted in this cluster", "attributes of 0 devices set")
	testenv.Eventually(t, "the device is registered again", func() bool {
		_, _, code := try(t, append([]string{"device", "register", "lamp", "--token"}, adminOf(im.n)...)...)
		return code == 0
	})
	wants(t, "import", im.run(), "0 certificates registered", "with other credentials in this cluster")
}
