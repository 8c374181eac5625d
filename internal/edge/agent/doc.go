// Package agent wires the parts of the edge agent, applies new settings to them, and reports their status.
package agent
