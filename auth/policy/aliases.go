package policy

import "github.com/sluice-iot/sluice/auth"

// These types are declared in auth, so that API clients need not import this package.

type (
	// Explanation is [auth.Explanation].
	Explanation = auth.Explanation
)
