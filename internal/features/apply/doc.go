// Package apply compares declared settings with the cluster, and applies the difference.
//
// Each kind of setting is one [Kind], made of the functions that also serve its HTTP routes. A request first calls them in a
// settings.Transaction that is discarded, and reads the result back. That validates everything with the cluster's own checks and
// fills in defaults, so "60s" does not differ from "1m". Only the settings that differ are then written, in one log entry.
//
// Before the commit, [Session.Review] sees the resulting state of all kinds. Routes that change one setting use the same dry run
// for their warnings, and so does validation without a cluster.
//
// Secrets enter as references and leave as references. An edit keeps the stored ones, unless they could then reach another
// server or become visible. The package has no state.
package apply
