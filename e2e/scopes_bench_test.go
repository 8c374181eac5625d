package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/api/v1/rbac"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
)

// BenchmarkScopedQuery compares a token with a group to the same query with a selector, on 100,000 devices of which half are
// in the group. The two alternate, so that the ratio of their median times holds on a busy machine.
func BenchmarkScopedQuery(b *testing.B) {
	const devices = 100_000
	n := testcluster.Start(b, withShards(4), func(o *devcluster.Options) { o.Nodes = 1 }).Nodes()[0]
	admin, err := n.Client()
	if err != nil {
		b.Fatal(err)
	}
	defer admin.Close()
	for first := 0; first < devices; first += 1000 {
		var lines []byte
		var ids []string
		for i := first; i < first+1000; i++ {
			ids = append(ids, fmt.Sprint("d", i))
			lines = fmt.Appendf(lines, `{"device_id":"d%d","sensors":{"v":%[1]d}}`+"\n", i)
		}
		if _, err := admin.Publish(b.Context(), lines, ""); err != nil {
			b.Fatal(err)
		}
		if _, err := admin.AddToGroup(b.Context(), "north", ids[:500]...); err != nil {
			b.Fatal(err)
		}
	}
	scoped, err := admin.CreateToken(b.Context(), v1.TokenRequest{Name: "north", Role: rbac.Viewer, Expires: "1d", Scope: &rbac.Scope{Groups: []string{"north"}}})
	if err != nil {
		b.Fatal(err)
	}
	const where = "&where=group=%22north%22"
	for _, q := range []struct{ name, path, selector string }{
		{"count", "/api/v1/device-count?registered=false", where},
		{"buckets", "/api/v1/readings?step=all&by=sensor", where},
		{"export", "/api/v1/export?format=csv", where},
		{"promql", "/prometheus/api/v1/query?lookback_delta=1h&query=sum(v", "{group='north'}"},
	} {
		b.Run(q.name, func(b *testing.B) {
			end := strings.Repeat(")", strings.Count(q.path, "("))
			timed := func(secret, selector string) float64 {
				began := time.Now()
				if status, text := requestAs(b, secret, "GET", n.URL()+q.path+selector+end, ""); status != 200 {
					b.Fatal(text)
				}
				return time.Since(began).Seconds()
			}
			var withScope, withSelector []float64
			for b.Loop() {
				withScope = append(withScope, timed(scoped.Secret, ""))
				withSelector = append(withSelector, timed("", q.selector))
			}
			slices.Sort(withScope)
			slices.Sort(withSelector)
			b.ReportMetric(withScope[b.N/2]/withSelector[b.N/2], "scoped/selector")
		})
	}
}
