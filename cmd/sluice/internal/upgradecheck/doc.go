// Package upgradecheck finds the settings, agents and tables that an upgrade to this release affects.
//
// It runs in the new command line against a cluster of an earlier release, so it uses only the routes of version 1.0 and
// interprets the documents itself. It changes nothing. A check that fails becomes a finding, and the others still run.
package upgradecheck
