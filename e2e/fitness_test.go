package e2e

import (
	"net/http"
	"slices"
	"strings"
	"testing"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

func TestBalancerSettings(t *testing.T) { testcluster.Simulate(t, testBalancerSettings) }

func testBalancerSettings(t *testing.T) {
	nodes := testcluster.Start(t, withShards(3), withEdge).Nodes()
	t.Run("Endpoint", func(t *testing.T) { testEndpoint(t, nodes) })
	t.Run("Fitness", func(t *testing.T) { testFitnessOverride(t, nodes) })
}

func testEndpoint(t *testing.T, nodes []*devcluster.Node) {
	o := operatorAt{t, nodes[0], nil}
	o.run(0, "", "gateway create plant --devices plant-*")
	enrollment := func(args ...string) string {
		out, _, _ := try(t, append([]string{"gateway", "code", "plant", "--api", nodes[1].URL()}, args...)...)
		return out
	}
	testenv.Eventually(t, "a gateway is told of all nodes", func() bool { return strings.Count(enrollment(), "127.0.0.1:") == len(nodes) })

	o.run(1, "{kind: endpoint, spec: {host: N1}}", "apply -f -", "belongs to node n1")
	o.run(1, "{kind: endpoint, spec: {host: 'iot.example:443'}}", "apply -f -", "without a scheme or port")
	o.run(0, "{kind: endpoint, spec: {host: iot.example, gateway_port: 443}}", "apply -f -")
	testenv.Eventually(t, "the certificate is valid for the endpoint, and a gateway is told of it", func() bool {
		return strings.Contains(enrollment(), "--cluster iot.example:443 ")
	})
	wants(t, "an explicit address", enrollment("--cluster", "localhost:1"), "--cluster localhost:1 ")
	o.run(1, "", "settings delete endpoint default", "would not be valid for iot.example")
}

func testFitnessOverride(t *testing.T, nodes []*devcluster.Node) {
	o := operatorAt{t, nodes[0], nil}
	passes := func(path, grace string) bool {
		req, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, nodes[2].URL()+path, nil)
		req.Header.Set("Sluice-Fitness-Grace", grace)
		res, err := http.DefaultClient.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		defer res.Body.Close()
		return res.StatusCode == http.StatusOK
	}
	cl := clientOf(t, nodes[1])
	inService := func(want bool) func() bool {
		return func() bool {
			st, err := cl.Status(t.Context())
			leads := slices.ContainsFunc(st.Shards, func(s v1.Shard) bool { return s.Leader == "n2" })
			named := strings.Count(strings.Join(st.Alarms, "\n"), "node n2 (zone c) is unfit") == 1
			return err == nil && leads == want && named != want && passes("/readyz?scope=node", "") == want
		}
	}
	o.run(1, "{kind: fitness, spec: {nodes: {n2: ill}}}", "apply -f -", "use fit or unfit")
	o.run(0, "{kind: fitness, spec: {nodes: {n2: unfit, n9: fit}}}", "apply -f -", `"n9" is not in this cluster`)
	testenv.Eventually(t, "n2 is out of service", inService(false))
	testenv.Eventually(t, "its other probes pass", func() bool {
		return passes("/healthz", "") && passes("/startupz", "") && passes("/readyz", "") && passes("/readyz?scope=node", "1h")
	})
	o.run(0, "{kind: fitness, spec: {nodes: {n0: unfit, n1: unfit, n2: unfit}}}", "apply -f -")
	testenv.Eventually(t, "n2 serves again, because no majority would remain", inService(true))
}
