// Package upgradecheck finds the settings and agents that an upgrade to this release affects.
//
// It runs in the new command line against a cluster of the previous release, so it uses only the routes of that release and
// interprets the documents itself. It changes nothing. A check that fails becomes a finding, and the others still run.
package upgradecheck
