// Package fill declares the fill level of a node's log disk, as package backlog measures it and the API reports it.
package fill
