package server

import "net/url"

// CheckBuckets validates the parameters of GET /api/v1/readings that define buckets, for a query that is saved to run later.
func CheckBuckets(query url.Values) error {
	p := &params{query: query}
	p.buckets(selection{}, "")
	return p.err()
}
