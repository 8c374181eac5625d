// Package edge declares the interfaces between the parts of the edge agent, which are its subpackages. DESIGN.md shows
// how they fit together, and docs/guides/edge.md is the manual.
package edge
