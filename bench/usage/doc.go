// Package usage measures the CPU time and memory that the nodes of a local cluster use during an operation, and the CPU time of a local database.
//
// The figures cover whole processes, including their background work. Memory is sampled, so a very short peak can be missed.
package usage
