// Package usage finds the clients that send or connect most, in memory that does not depend on their number.
//
// A [Meter] has three tables of 4,096 counters in two generations, about 3 MB in all: publishes by client ID, connection
// attempts by client ID, and attempts by address, which shows a program that takes a new ID each time. A table is the
// summary of Misra and Gries in many small sets, as in package traffic. A client that stands out of its set is counted
// exactly, and none too high.
//
// Nothing is replicated or stored, and there is no goroutine. All methods are safe for concurrent use.
package usage
