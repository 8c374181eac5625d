package extension

import (
	"github.com/sluice-iot/sluice/internal/lib/meaning"
)

type earlierMeanings = meaning.Set
