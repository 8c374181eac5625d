package audit

import "github.com/sluice-iot/sluice/device/audit/chain"

// These types are declared in device/audit/chain, so that API clients need not import this package.

type (
	// Position is [chain.Position].
	Position = chain.Position
	// Selection is [chain.Selection].
	Selection = chain.Selection
)
