package feed

import "strings"

// The prefixes of the consumers that the cluster itself reads.
const (
	SinkPrefix  = "sink:"
	ModelPrefix = "model:"
	TablePrefix = "table:"
)

// Managed reports whether a name is reserved for the consumer of a sink, model or table, which need not exist yet.
func Managed(name string) bool {
	return strings.HasPrefix(name, SinkPrefix) || strings.HasPrefix(name, ModelPrefix) || strings.HasPrefix(name, TablePrefix)
}
