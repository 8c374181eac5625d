// Package sites is the cluster's side of the edge agent. It enrolls gateways, limits each to its devices, serves the
// topics of package edgeproto, and raises the alerts about sites.
//
// It adds no replicated component. A site's definition is a settings document, its latest report is a named shadow, and
// its alerts are findings. See DESIGN.md.
//
// [Service.Run] owns all goroutines. Unless noted otherwise, methods are safe for concurrent use.
package sites
