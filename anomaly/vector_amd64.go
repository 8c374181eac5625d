package anomaly

import "golang.org/x/sys/cpu"

//go:generate go test -run TestVectorCodeIsCurrent -generate

// GODEBUG=cpu.avx2=off disables the vector code.
var hasVector = cpu.X86.HasAVX2

// stepVector is Detector.step for routine readings of four gauges, on their packed form. It returns a bit for each series
// that it has left unchanged because the reading is not routine.
//
//go:noescape
func stepVector(records *[lanes]*Packed, arguments *vectorArguments) (rejected uint64)
