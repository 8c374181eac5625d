package e2e

import (
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

// requestAs returns the status, and the headers and body as one text. The status is 0 if the node does not answer.
func requestAs(t testing.TB, secret, method, address, body string) (int, string) {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), method, address, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	req.Close = true
	req.Header.Set("Content-Type", "application/json")
	if secret != "" {
		req.Header.Set("Authorization", "Bearer "+secret)
	}
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		return 0, err.Error()
	}
	defer res.Body.Close()
	text, _ := io.ReadAll(res.Body)
	return res.StatusCode, fmt.Sprintf("%v\n%s", res.Header, text)
}

// staysClosed tries to create a token from the start of a node until it has joined.
func staysClosed(t *testing.T, n *devcluster.Node) {
	t.Helper()
	testenv.Eventually(t, n.ID+" asks for a token", func() bool {
		status, text := requestAs(t, "", "POST", n.URL()+"/api/v1/tokens", `{"name":"nobody","role":"admin","expires":"1d"}`)
		if status != 0 && status != 401 && status != 503 {
			t.Fatalf("%s answers an anonymous request with %d: %s", n.ID, status, text)
		}
		return status == 401
	}, 2*time.Minute)
}

func TestAClosedClusterStaysClosed(t *testing.T) {
	testcluster.Simulate(t, testAClosedClusterStaysClosed)
}

func testAClosedClusterStaysClosed(t *testing.T) {
	c := testcluster.Start(t, withShards(1), func(o *devcluster.Options) { o.Debug = true })
	first := c.Nodes()[0]
	absent := c.Nodes()[2]
	anonymous := operatorAt{t, first, nil}
	requestAs(t, "", "POST", first.URL()+"/api/v1/telemetry", `{"device_id":"sleeper","sensors":{"v":1}}`)
	anonymous.run(1, "", "cluster security close", "HTTP client 127.0.0.1", "such as sleeper", "nothing was changed")
	absent.Terminate()
	out := anonymous.run(0, "", "cluster security close --confirm", "n2 is unreachable", "the cluster is closed")
	admin := operatorAt{t, first, []string{regexp.MustCompile(`SLUICE_TOKEN=\S+`).FindString(out)}}
	anonymous.run(1, "", "device list", "401")
	admin.run(0, "", "device logins", "required")
	if status, text := requestAs(t, "", "GET", "http://"+first.Debug+"/debug/pprof/", ""); status != 401 {
		t.Errorf("the debug listener answers %d: %s", status, text)
	}

	if err := absent.Start(); err != nil {
		t.Fatal(err)
	}
	staysClosed(t, absent)
	repo := newRepository(t)
	repo.run(t, first, "create")
	added, err := c.Add("a")
	if err != nil {
		t.Fatal(err)
	}
	staysClosed(t, added)

	admin.run(0, "", "cluster security open --anonymous viewer")
	anonymous.run(0, "", "device list", "sleeper")
	anonymous.run(1, "", "token list", "401")
	admin.run(0, "", "cluster security close --confirm")
	testenv.Eventually(t, "the opening is audited", func() bool { return strings.Contains(admin.run(0, "", "audit list"), "open-cluster") })

	for _, n := range c.Nodes() {
		n.Kill()
	}
	if err := first.Start(); err != nil {
		t.Fatal(err)
	}
	testenv.Eventually(t, "a node without a quorum refuses anonymous requests", func() bool {
		status, text := requestAs(t, "", "GET", first.URL()+"/metrics", "")
		if status == 200 {
			t.Fatal("the node is open")
		}
		return strings.Contains(text, "token")
	})

	spare := standby(t, func(o *devcluster.Options) { o.Nodes = 1 }).Nodes()[0]
	operatorAt{t, spare, nil}.run(0, "", strings.Join(repo.args(nil, "restore", "--replicas", "1"), " "))
	staysClosed(t, spare)
	operatorAt{t, spare, admin.env}.run(0, "", "cluster security", "the cluster is closed")
}
