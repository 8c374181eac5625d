// Package agreement keeps an import path of release 0e649e7 working.
//
// Deprecated: the code moved to internal/control/agreement. Other programs should use
// [github.com/sluice-iot/sluice/api/client].
package agreement

import (
	"context"

	"github.com/sluice-iot/sluice/internal/control/agreement"
)

type (
	// Choice is [agreement.Choice].
	Choice = agreement.Choice
	// Keeper is [agreement.Keeper].
	Keeper = agreement.Keeper
	// Kind is [agreement.Kind].
	Kind = agreement.Kind
	// Meta is [agreement.Meta].
	Meta = agreement.Meta
	// Node is [agreement.Node].
	Node = agreement.Node
)

// Constants of the moved package.
const (
	Files      = agreement.Files
	InDatabase = agreement.InDatabase
	InFiles    = agreement.InFiles
	Nowhere    = agreement.Nowhere
)

// Variables of the moved package.
var (
	ErrElsewhere = agreement.ErrElsewhere
	None         = agreement.None
)

// NewChoice calls [agreement.NewChoice].
func NewChoice() *Choice { return agreement.NewChoice() }

// Alone calls [agreement.Alone].
func Alone() *Choice { return agreement.Alone() }

// Compare calls [agreement.Compare].
func Compare(ctx context.Context, remembered string, identity func(context.Context) (string, error)) (warning string, err error) {
	return agreement.Compare(ctx, remembered, identity)
}

// Same calls [agreement.Same].
func Same(a, b string) bool { return agreement.Same(a, b) }
