package anomaly

import (
	"flag"
	"math"
	"os"
	"reflect"
	"testing"

	"github.com/sluice-iot/sluice/anomaly/internal/avx2"
)

var generate = flag.Bool("generate", false, "write vector_amd64.s")

func TestVectorCodeIsCurrent(t *testing.T) {
	const file = "vector_amd64.s"
	k := kernel{Program: avx2.New()}
	k.step()
	want := "// Code generated from vectorsource_amd64_test.go by go generate. DO NOT EDIT.\n\n" + k.Assemble("stepVector")
	if *generate {
		if err := os.WriteFile(file, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if got, err := os.ReadFile(file); err != nil || string(got) != want {
		t.Errorf("%s is out of date (%v): run go generate ./anomaly", file, err)
	}
}

// locate returns the offset and size in bytes of a field, which may be promoted.
func locate[T any](name string) (offset, size uintptr) {
	record := reflect.ValueOf(new(T)).Elem()
	f := record.FieldByName(name)
	return f.UnsafeAddr() - record.UnsafeAddr(), f.Type().Size()
}

func offsetOf[T any](name string) uintptr {
	offset, _ := locate[T](name)
	return offset
}

func argument(name string) uintptr { return offsetOf[vectorArguments](name) }

func momentArgument(name string) uintptr { return argument("now") + offsetOf[moment](name) }

func packedField(name string) avx2.Field {
	offset, size := locate[Packed](name)
	return avx2.Field{Offset: 8 * int(offset), Width: 8 * int(size)}
}

func packedBits(name string, from, width int) avx2.Field {
	return avx2.Field{Offset: packedField(name).Offset + from, Width: width}
}

func meanField(at int) avx2.Field {
	return avx2.Field{Offset: packedField("means").Offset + 8*(at+1), Width: 24, Position: 8}
}

func excessField(feature int) avx2.Field { return packedBits("ex", 16*feature, 16) }

// The methods below are the vector forms of narrow.go.

func (k *kernel) single(name string) vec { return k.Get(packedField(name)).FromSingle() }

func (k *kernel) setSingle(name string, x vec) { k.Set(packedField(name), x.Single()) }

func (k *kernel) integer(name string) vec { return k.Get(packedField(name)).FromInt() }

func (k *kernel) signed(name string) vec {
	f := packedField(name)
	f.Position = 32 - f.Width
	return k.Get(f).ShiftSigned(f.Position).FromInt()
}

func (k *kernel) setInteger(name string, x vec) { k.Set(packedField(name), x.Int()) }

func (k *kernel) mark(bit int) avx2.Mask {
	return k.Get(packedBits("marks", bit, 1)).FromInt().Is("!=", 0)
}

func (k *kernel) mean(at int) vec { return k.Get(meanField(at)).FromSingle() }

func (k *kernel) setMean(at int, x vec) { k.Set(meanField(at), x.Single().Plus(1<<7)) }

func (k *kernel) square(name string) vec { return k.Get(packedField(name)).AsUpperHalf() }

func (k *kernel) setSquare(name string, x vec) { k.Set(packedField(name), x.AddBits(1<<31).Half(1)) }

func (k *kernel) ratio(f avx2.Field) vec {
	f.Position = 12
	return k.Get(f).Plus(ratioLeast).FromSingle()
}

func (k *kernel) setRatio(f avx2.Field, x vec) {
	k.Set(f, x.Single().Plus(1<<11-ratioLeast).ShiftSigned(12).Clamp(math.MaxUint16))
}

func (k *kernel) setScales(name string, x vec) {
	k.Set(packedField(name), x.Single().PlusSingle(3<<22*unitScales))
}

// bin returns the value and the visits of an element of the profile or the week.
func (k *kernel) bin(array, index string) (value, visits vec) {
	bin := k.GetIndexed(offsetOf[Packed](array), momentArgument(index))
	unit := k.Get(packedField("exponent")).Shift(23).FromSingle()
	return bin.ShiftSigned(16 + visitBits).FromInt().Mul(unit), bin.And(visitMost << 16).FromInt()
}
