// Package pgtest keeps an import path of release 4e0a2cd working.
//
// Deprecated: use [github.com/sluice-iot/sluice/bench/pgtest].
package pgtest

import (
	"testing"

	"github.com/sluice-iot/sluice/bench/pgtest"
)

type (
	// Options is [pgtest.Options].
	Options = pgtest.Options
	// Proxy is [pgtest.Proxy].
	Proxy = pgtest.Proxy
	// Server is [pgtest.Server].
	Server = pgtest.Server
)

// Find calls [pgtest.Find].
func Find() (string, error) { return pgtest.Find() }

// New calls [pgtest.New].
func New(o Options) (*Server, error) { return pgtest.New(o) }

// NewProxy calls [pgtest.NewProxy].
func NewProxy(tb testing.TB, target string) *Proxy { return pgtest.NewProxy(tb, target) }

// Start calls [pgtest.Start].
func Start(tb testing.TB, o Options) *Server { return pgtest.Start(tb, o) }
