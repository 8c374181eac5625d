package e2e

import (
	"testing"

	"github.com/sluice-iot/sluice/internal/testing/testcluster"
)

// TestReadingSurvivesItsNode is the example of CONTRIBUTING.md.
func TestReadingSurvivesItsNode(t *testing.T) {
	testcluster.Simulate(t, func(t *testing.T) {
		nodes := testcluster.Start(t).Nodes()
		post(t, nodes[0], `{"device_id":"pump","sensors":{"rpm":1450}}`)
		if err := nodes[0].Kill(); err != nil {
			t.Fatal(err)
		}
		eventuallyPrints(t, nodes[1], "query pump", "1450")
	})
}
