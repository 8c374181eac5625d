//go:build deploy

package packages

import (
	"errors"
	"fmt"
	"os"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/api/client"
	"github.com/sluice-iot/sluice/deploy/test/engine"
	"github.com/sluice-iot/sluice/internal/lib/tlsfiles"
)

// The commands are read from the runbook, and run against three machines under load.
func TestRunbookFromAdvisoryToFix(t *testing.T) {
	engine.Require(t)
	operator := offline(t, engine.Top(t).Clone(t))
	operator.Run(t, "sh", "-ec", "go get "+importer+" "+module+"@"+affected+"; git commit -q --allow-empty -am release; git tag v1.4.0; make packages DIST=bin/old")
	old := operator.Dir + "/bin/old/sluice-" + runtime.GOARCH
	nodes := []*machine{boot(t), boot(t), boot(t)}
	operator, api := install(t, operator, old, nodes)
	fleet := engine.Publish(t, nodes[0].address+":1883", nodes[1].address+":1883", nodes[2].address+":1883")

	operator = operator.With("VULNDB="+plant(t, time.Now()), "MODULE="+module, "FIXED="+fixed, "RELEASE=v1.4.1", "ARCH="+runtime.GOARCH,
		"HOST="+nodes[0].address, "BEFORE="+old)
	step := func(heading string) string {
		t.Helper()
		out := operator.Run(t, "bash", "-euo", "pipefail", "-c", "exec 2>&1\n"+commands(t, "runbooks/advisory.md", heading))
		t.Logf("%s\n%s", heading, out)
		return out
	}
	allRun := func(version string) {
		t.Helper()
		engine.Healthy(t, api)
		st, err := api.Status(t.Context())
		for _, n := range st.Nodes {
			err = errors.Join(err, engine.Equal(n.Version, version))
		}
		if err != nil {
			t.Fatal(err)
		}
		fleet.GoesOn(t)
	}

	out := step("1. Are we affected?")
	engine.Has(t, out, advisory, "Found in: "+module+"@"+affected, "Fixed in: "+module+"@"+fixed, "match.MatchLimit")
	if n := strings.Count(out, "VULNERABLE"); n != 2 {
		t.Fatalf("%d of the two scans, of source and program, have found it", n)
	}
	engine.Has(t, step("2. Fix it"), "No vulnerabilities found")
	engine.Has(t, step("3. Build the release"), module+"@"+fixed)
	step("4. Roll it out")
	allRun("v1.4.1")
	step("Roll back")
	allRun("v1.4.0")
	step("4. Roll it out")
	engine.Has(t, step("5. Confirm"), "No vulnerabilities found")
	allRun("v1.4.1")
	fleet.Stop(t, api)
}

// install makes a cluster with TLS and a closed API, and an operator who has ssh to its machines.
func install(t *testing.T, operator engine.Shell, release string, nodes []*machine) (engine.Shell, *client.Client) {
	t.Helper()
	home := t.TempDir()
	operator.Run(t, "ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", home+"/key")
	config := fmt.Sprintf("User root\nIdentityFile %s/key\nIdentitiesOnly yes\nUserKnownHostsFile %[1]s/known\nStrictHostKeyChecking accept-new\nBatchMode yes\n", home)
	err := errors.Join(os.WriteFile(home+"/config", []byte(config), 0o600), os.Symlink(release, home+"/sluice"))
	for _, program := range []string{"ssh", "scp"} {
		err = errors.Join(err, os.WriteFile(home+"/"+program, fmt.Appendf(nil, "#!/bin/sh\nexec /usr/bin/%s -F %s/config \"$@\"\n", program, home), 0o755))
	}
	if err != nil {
		t.Fatal(err)
	}
	plan := []string{release, "cert", "init", home + "/cluster"}
	for i, m := range nodes {
		plan = append(plan, fmt.Sprintf("--node=n%d/%c=%s", i, 'a'+i, m.address))
	}
	operator.Run(t, plan...)
	for i, m := range nodes {
		m.sh(t, "mkdir -p /root/.ssh")
		m.put(t, home+"/key.pub", "/root/.ssh/authorized_keys")
		m.put(t, release+".deb", "/root/sluice-amd64.deb")
		m.put(t, fmt.Sprint(home, "/cluster/n", i), "/root/n0")
		m.sh(t, "cd /root; mkdir -m 750 /etc/sluice; echo SLUICE_MQTT_LISTEN=0.0.0.0:1883 >/etc/sluice/sluice.env\n"+ // the fleet has no TLS
			commands(t, "getting-started/install.md", "Packages"))
	}
	url := "https://" + nodes[0].address + ":8080"
	nodes[0].until(t, "test -s /var/lib/sluice/admin.token")
	const as = " --token-file /var/lib/sluice/admin.token --api-ca /etc/sluice/ca.pem --api "
	nodes[0].sh(t, "sluice cluster init --wait-for 3 --shards 6"+as+url)
	nodes[0].sh(t, "sluice device logins off"+as+url)                                          // the fleet has no credentials
	token := nodes[0].sh(t, "sluice token create operator --role admin"+as+url+" 2>/dev/null") // admin.token ends with its process

	trust, err := tlsfiles.Client(home+"/cluster/ca.pem", "", "")
	if err != nil {
		t.Fatal(err)
	}
	api, err := client.New(client.Config{URL: url, TLS: trust, Token: token})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(api.Close)
	engine.Healthy(t, api)
	return operator.With("PATH="+home+":"+os.Getenv("PATH"), "SLUICE_API="+url, "SLUICE_API_CA="+home+"/cluster/ca.pem", "SLUICE_TOKEN="+token), api
}
