package anomaly

import (
	"fmt"
	"math"
	"reflect"
	"unsafe"
)

// Constants is the number of factors that Varied takes.
const Constants = int(unsafe.Offsetof(tuned.disabled) / unsafe.Sizeof(0))

// Varied returns the default detector with each constant multiplied by a factor, and the constants as text.
func Varied(factors [Constants]float64) (*Detector, string) {
	d, t := New(DefaultParams()), tuned
	for i, f := range factors {
		x := (*int)(unsafe.Add(reflect.ValueOf(&t).UnsafePointer(), uintptr(i)*unsafe.Sizeof(0)))
		*x = int(math.Round(float64(*x) * f))
	}
	t.overRecord[signalBelow], t.overUsual[signalBelow] = t.overRecord[signalAbove], t.overUsual[signalAbove]
	d.tuning = &t
	return d, fmt.Sprintf("%+v", t)
}

// Ablated returns the default detector without each of its signals.
func Ablated() map[string]*Detector {
	all := map[string]*Detector{}
	for name, mask := range map[string]uint16{
		"jump": signalsAbrupt, "range": signalsOfSide, "short": 1 << signalShort, "long": 1 << signalLong, "noise": 1 << signalNoise, "run": 1 << signalRun,
	} {
		all[name] = New(DefaultParams())
		all[name].tuning = new(tuned)
		all[name].tuning.disabled = mask
	}
	return all
}
