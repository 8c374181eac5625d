package onnx

import (
	"math"
	"slices"
	"strings"

	"google.golang.org/protobuf/encoding/protowire"
)

// These functions encode parts of a graph.

func nested(number protowire.Number, parts ...[]byte) []byte {
	return protowire.AppendBytes(protowire.AppendTag(nil, number, protowire.BytesType), slices.Concat(parts...))
}

func text(number protowire.Number, s string) []byte { return nested(number, []byte(s)) }

func varints(number protowire.Number, values ...int) (b []byte) {
	for _, v := range values {
		b = protowire.AppendVarint(protowire.AppendTag(b, number, protowire.VarintType), uint64(v))
	}
	return b
}

func floats(number protowire.Number, values ...float32) (b []byte) {
	for _, v := range values {
		b = protowire.AppendFixed32(protowire.AppendTag(b, number, protowire.Fixed32Type), math.Float32bits(v))
	}
	return b
}

// modelOf has the output y.
func modelOf(graph ...[]byte) []byte {
	return slices.Concat(nested(7, slices.Concat(graph...), nested(12, text(1, "y"))), nested(8, varints(2, 17)))
}

// inputOf takes 0 for an unknown dimension.
func inputOf(name string, typ elementType, shape ...int) []byte {
	var dimensions []byte
	for _, d := range shape {
		dimensions = append(dimensions, nested(1, varints(1, d))...)
	}
	return nested(11, text(1, name), nested(2, nested(1, varints(1, int(typ)), nested(2, dimensions))))
}

func constantOf(name string, shape []int, values ...int) []byte {
	return nested(5, text(8, name), varints(1, shape...), varints(2, int(typeInt64)), varints(7, values...))
}

func nodeOf(operator, inputs, output string, attributes ...[]byte) []byte {
	b := slices.Concat(text(4, operator), text(3, output), text(2, output), slices.Concat(attributes...))
	if _, ok := operators[domainML][operator]; ok {
		b = append(b, text(7, domainML)...)
	}
	for name := range strings.SplitSeq(inputs, ",") {
		b = append(b, text(1, name)...)
	}
	return nested(1, b)
}

func attributeOf(name string, values ...[]byte) []byte {
	return nested(5, text(1, name), slices.Concat(values...))
}

func intsOf(name string, values ...int) []byte { return attributeOf(name, varints(8, values...)) }
