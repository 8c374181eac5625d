package console_test

import (
	"testing"

	"github.com/sluice-iot/sluice/internal/console"
	"github.com/sluice-iot/sluice/internal/httpapi"
	"github.com/sluice-iot/sluice/internal/node/simhost"
	"github.com/sluice-iot/sluice/internal/testing/testnode"
)

// Package testnode imports this package through the node, so only an external test can start one.
func init() {
	console.StartNode = func(t *testing.T, guard httpapi.Guard) console.TestNode {
		guarded := func(api *simhost.API) { api.Server.Guard = guard }
		return node{testnode.Start(t, testnode.Options{Rewire: []func(*simhost.API){guarded}})}
	}
}

type node struct{ *testnode.Node }

func (n node) API() (*httpapi.Server, string) { return n.Server, n.URL }

func (n node) Replace(routes console.Routes) { n.Inject(testnode.Faults{Routes: routes}) }

func (node) Bad(value float64) any { return testnode.Bad(value) }
