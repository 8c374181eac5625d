// Package diagnosis turns what the cluster knows of a device or client into the reasons why its data is missing, each with
// a next step. It has no state and does no I/O. No reason contains a sampled payload.
package diagnosis
