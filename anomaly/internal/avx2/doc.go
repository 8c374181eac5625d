// Package avx2 generates Go assembly for a branch-free computation on four records at once. Only tests import it.
//
// Every floating-point operation becomes one IEEE 754 instruction, without fusing or reordering, so each lane has the
// result of the same expression in Go. The generator shares equal expressions and allocates registers, spilling the value
// whose next use is farthest away. avo does not spill, and package simd still requires GOEXPERIMENT.
//
// The generated function has this signature:
//
//	func name(records *[4]*Record, arguments *Arguments) (rejected uint64)
//
// It changes the records in place, except those whose bit is set in rejected.
package avx2
