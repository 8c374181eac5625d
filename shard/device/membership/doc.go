// Package membership records when devices belonged to groups, so that a caller who is limited to groups reads only the data of
// those periods. docs/guides/security/people.md describes the rules.
//
// A device that has only ever had its first groups has no record, and its members read everything. The HTTP server marks the
// context of a limited request ([WithViewer]), the router passes the groups to the shards, and machine.Viewer applies the periods.
//
// # Format
//
// The component has the number 61, and needs feature level 23. A request is byte operation, str group, list(str). With 'g', it
// grants the history of the listed devices; with 'r', it revokes their ended periods, or those of all; with 'c', it copies the periods
// to the listed group. The snapshot part "memberships" 1 is
// uint count, and a record str device, list(str group, int from, int to) for each device, sorted by ID. It is missing without records.
package membership
