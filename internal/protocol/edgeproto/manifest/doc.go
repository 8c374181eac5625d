// Package manifest is the protocol by which the cluster manages the settings of an edge agent, and the layout of the
// site's shadow. The agent, the cluster and the command line share it. internal/edge/managed/DESIGN.md describes the exchange.
package manifest
