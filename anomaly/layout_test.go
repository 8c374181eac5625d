package anomaly

import (
	"fmt"
	"math"
	"os"
	"reflect"
	"strings"
	"testing"
	"unsafe"
)

// eachField visits the fields of a struct, and of the structs in it.
func eachField(t reflect.Type, name string, offset uintptr, visit func(t reflect.Type, name string, offset uintptr)) {
	if t.Kind() != reflect.Struct {
		visit(t, name, offset)
		return
	}
	for f := range t.Fields() {
		eachField(f.Type, name+"."+f.Name, offset+f.Offset, visit)
	}
}

func TestLayoutIsThatOfStoredCheckpoints(t *testing.T) {
	if unsafe.Alignof(uint64(0)) != 8 {
		t.Skip("32-bit platforms do not use the flat encoding")
	}
	var got strings.Builder
	for _, v := range []any{Packed{}, DeviceState{}, Trend{}, envelope{}, Series{}} {
		record := reflect.TypeOf(v)
		fmt.Fprintf(&got, "%s: %d bytes\n", record.Name(), record.Size())
		eachField(record, "", 0, func(t reflect.Type, name string, offset uintptr) {
			fmt.Fprintf(&got, "%5d %s %s\n", offset, name[1:], t)
		})
	}
	if want, err := os.ReadFile("testdata/layout.txt"); err != nil || got.String() != string(want) {
		t.Errorf("the layout differs from testdata/layout.txt (%v), so stored checkpoints need a conversion:\n%s", err, &got)
	}
}

func TestValidateRejectsEveryInfiniteField(t *testing.T) {
	for _, v := range []interface{ Validate() error }{new(Packed), new(DeviceState), new(Trend), new(Series), new(Incident)} {
		if err := v.Validate(); err != nil {
			t.Fatalf("fresh %T: %v", v, err)
		}
		record := reflect.ValueOf(v)
		eachField(record.Type().Elem(), "", 0, func(of reflect.Type, name string, offset uintptr) {
			f := reflect.NewAt(of, unsafe.Add(record.UnsafePointer(), offset)).Elem()
			if !f.CanFloat() {
				return
			}
			f.SetFloat(math.Inf(1))
			if v.Validate() == nil {
				t.Errorf("%T%s may be infinite", v, name)
			}
			f.SetZero()
		})
	}
}
