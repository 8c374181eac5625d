// Package layers has tests only. They compare the imports of the module with the layers drawn in docs/design.md.
package layers
