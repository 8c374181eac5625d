// Package edgecmd implements "sluice edge", which manages the sites of edge agents.
package edgecmd
