package query

import (
	"net/url"

	"github.com/sluice-iot/sluice/internal/httpapi"
)

// CheckBuckets validates the parameters of GET /api/v1/readings that define buckets, for a query that is saved to run later.
func CheckBuckets(query url.Values) error {
	p := &httpapi.Params{Query: query}
	parseBuckets(p, selection{}, "")
	return p.Err()
}
