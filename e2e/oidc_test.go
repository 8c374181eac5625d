package e2e

import (
	"errors"
	"fmt"
	"regexp"
	"testing"

	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

func TestConsoleLoginWithOIDC(t *testing.T) {
	t.Parallel()
	chromium(t)
	port, err := devcluster.FreePorts(1)
	if err != nil {
		t.Fatal(err)
	}
	issuer := fmt.Sprint("http://127.0.0.1:", port)
	c := testcluster.Start(t, withShards(1), func(o *devcluster.Options) {
		o.Nodes = 1
		o.Environ = []string{"SLUICE_HTTP_AUTH_ANONYMOUS=none"}
		for _, setting := range []string{
			"ISSUER=" + issuer, "CLIENT_ID=sluice", "CLIENT_SECRET=client s3cret+/",
			"CLAIM=teams", "ROLES=team-north=operator", "GROUPS=team-north=north",
		} {
			o.Environ = append(o.Environ, "SLUICE_HTTP_AUTH_OIDC_"+setting)
		}
	})
	n := c.Nodes()[0]
	runAsOwner(t, n, "group", "add", "north", "pump-north")
	runAsOwner(t, n, "group", "add", "south", "pump-south")
	cc := &consoleCluster{Cluster: c, tokens: map[string]string{"issuer": issuer}}
	cc.browse(t, "oidc.mjs", func(string) {
		if err := errors.Join(n.Kill(), n.Start(), c.WaitReady(t.Context())); err != nil {
			t.Error(err)
		}
	})
	named := regexp.MustCompile(`ann@example\.net.*pump-north`)
	testenv.Eventually(t, "the audit log names the user", func() bool { return named.MatchString(runAsOwner(t, n, "audit", "list")) })
}
