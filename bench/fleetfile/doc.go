// Package fleetfile reads the description of a fleet, which "sluice bench load" generates and "sluice bench plan" sizes a
// cluster for. It has no state. Unknown keys are errors, and so are keys that do not apply to a group.
package fleetfile
