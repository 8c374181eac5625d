// Package dashboard validates and encodes the dashboards of the console.
//
// Each dashboard is one document of the cluster settings (see FORMAT.md), so backups include it and it does not depend
// on any node, shard or store. The package has no state.
package dashboard
