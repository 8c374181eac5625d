package onnx

import (
	"encoding/binary"
	"iter"
	"math"
	"strings"

	"google.golang.org/protobuf/encoding/protowire"
)

// A file is what the interpreter needs of a ModelProto. The field numbers below are those of onnx.proto.
type file struct {
	opsets    map[string]int
	metadata  map[string]string
	nodes     []*node
	constants map[string]*tensor
	inputs    []declaration
	outputs   []declaration

	texts   []string // the values of all string elements
	textIDs map[string]int

	constantCount, nameCount int
}

// A declaration is a ValueInfoProto. The type is 0 unless it describes a tensor, and an unknown dimension is -1.
type declaration struct {
	name  string
	typ   elementType
	shape []int
}

type field struct {
	number protowire.Number
	wire   protowire.Type
	value  uint64
	bytes  []byte
}

func (f field) text() string { return strings.ToValidUTF8(string(f.bytes), "\uFFFD") }
func (f field) integer() int { return integer(float64(int64(f.value))) }

// fields iterates over a protobuf message.
func fields(b []byte) iter.Seq[field] {
	return func(yield func(field) bool) {
		for len(b) > 0 {
			number, wire, n := protowire.ConsumeTag(b)
			b = advance(b, n)
			f := field{number: number, wire: wire}
			f.value, f.bytes, n = consume(b, wire)
			b = advance(b, n)
			if !yield(f) {
				return
			}
		}
	}
}

func consume(b []byte, wire protowire.Type) (value uint64, bytes []byte, n int) {
	switch wire {
	case protowire.VarintType:
		value, n = protowire.ConsumeVarint(b)
	case protowire.Fixed64Type:
		value, n = protowire.ConsumeFixed64(b)
	case protowire.Fixed32Type:
		var v uint32
		v, n = protowire.ConsumeFixed32(b)
		value = uint64(v)
	case protowire.BytesType:
		bytes, n = protowire.ConsumeBytes(b)
	default:
		n = -1
	}
	return value, bytes, n
}

func advance(b []byte, n int) []byte {
	if n < 0 {
		fail("the file is truncated or is not an ONNX model")
	}
	return b[n:]
}

func decode(data []byte) *file {
	d := &file{opsets: map[string]int{}, metadata: map[string]string{}, constants: map[string]*tensor{}, textIDs: map[string]int{}}
	for f := range fields(data) {
		switch f.number {
		case 7:
			d.graph(f.bytes)
		case 8:
			name, version := d.pair(f.bytes)
			d.opsets[domain(name.text())] = version.integer()
		case 14:
			key, value := d.pair(f.bytes)
			d.metadata[key.text()] = value.text()
		}
	}
	if len(d.outputs) == 0 {
		fail("the file is not an ONNX model: it has no graph with outputs")
	}
	if len(d.opsets) == 0 {
		fail("the file is truncated or is not an ONNX model: it names no opset")
	}
	return d
}

func domain(name string) string {
	if name == "ai.onnx" {
		return ""
	}
	return name
}

func (d *file) pair(b []byte) (first, second field) {
	d.countName()
	return last(b, 1), last(b, 2)
}

// last returns the value of a field that is not repeated.
func last(b []byte, number protowire.Number) (found field) {
	for f := range fields(b) {
		if f.number == number {
			found = f
		}
	}
	return found
}

func (d *file) countName() {
	if d.nameCount++; d.nameCount > namesMax {
		fail("the model has more than %d tensors, attributes and strings", namesMax)
	}
}

func (d *file) countConstants(n int) {
	if d.constantCount += n; d.constantCount > constantsMax {
		fail("the model has more than %d constants; train a smaller one", constantsMax)
	}
}

func (d *file) graph(b []byte) {
	for f := range fields(b) {
		switch f.number {
		case 1:
			if len(d.nodes) == nodesMax {
				fail("the graph has more than %d nodes; train a smaller model", nodesMax)
			}
			d.nodes = append(d.nodes, d.node(f.bytes))
		case 5:
			name, t := d.tensor(f.bytes)
			d.constants[name] = t
		case 11:
			d.inputs = append(d.inputs, d.declaration(f.bytes))
		case 12:
			d.outputs = append(d.outputs, d.declaration(f.bytes))
		case 15:
			fail("sparse tensors are not supported")
		}
	}
}

func (d *file) declaration(b []byte) declaration {
	name, typ := d.pair(b)
	element, shape := d.pair(last(typ.bytes, 1).bytes)
	v := declaration{name: name.text(), typ: elementType(element.integer())}
	for dimension := range fields(shape.bytes) {
		if len(v.shape) == rankMax {
			fail("%.80q has more than %d dimensions", v.name, rankMax)
		}
		n := last(dimension.bytes, 1).integer()
		if n <= 0 {
			n = -1
		}
		v.shape = append(v.shape, n)
	}
	return v
}

func (d *file) node(b []byte) *node {
	n := &node{attributes: map[string]attribute{}}
	for f := range fields(b) {
		d.countName()
		switch f.number {
		case 1:
			n.inputs = append(n.inputs, f.text())
		case 2:
			n.outputs = append(n.outputs, f.text())
		case 3:
			n.name = f.text()
		case 4:
			n.operator = f.text()
		case 5:
			name := last(f.bytes, 1).text()
			n.attributes[name] = d.attribute(name, f.bytes)
		case 7:
			n.domain = domain(f.text())
		}
	}
	return n
}

func (d *file) attribute(name string, b []byte) attribute {
	var a attribute
	list := tensor{typ: typeFloat}
	for f := range fields(b) {
		switch f.number {
		case 2, 7:
			list.data = d.appendNumbers(list.data, f, protowire.Fixed32Type)
		case 3, 8:
			list.typ, list.data = typeInt64, d.appendNumbers(list.data, f, protowire.VarintType)
		case 4:
			a.text = f.text()
		case 5:
			_, a.values = d.tensor(f.bytes)
		case 9:
			d.countConstants(1)
			if name == "nodes_modes" {
				list.data = append(list.data, float64(parseMode(f.bytes)))
			} else {
				list.typ, list.data = typeString, append(list.data, d.intern(f))
			}
		}
	}
	if a.values == nil {
		list.shape = []int{len(list.data)}
		a.values = &list
	}
	return a
}

// intern returns the number that stands for a string.
func (d *file) intern(f field) float64 {
	text := f.text()
	id, ok := d.textIDs[text]
	if !ok {
		d.countName()
		id = len(d.texts)
		d.texts, d.textIDs[text] = append(d.texts, text), id
	}
	return float64(id)
}

// appendNumbers appends a repeated field, packed or not.
func (d *file) appendNumbers(list []float64, f field, wire protowire.Type) []float64 {
	if f.wire != protowire.BytesType {
		d.countConstants(1)
		return append(list, number(f.value, f.wire))
	}
	for b := f.bytes; len(b) > 0; {
		value, _, n := consume(b, wire)
		b = advance(b, n)
		d.countConstants(1)
		list = append(list, number(value, wire))
	}
	return list
}

func number(bits uint64, wire protowire.Type) float64 {
	switch wire {
	case protowire.Fixed32Type:
		return float64(math.Float32frombits(uint32(bits)))
	case protowire.Fixed64Type:
		return math.Float64frombits(bits)
	}
	return float64(int64(bits))
}

func (d *file) tensor(b []byte) (name string, t *tensor) {
	d.countName()
	t = &tensor{}
	var dimensions tensor
	var raw []byte
	for f := range fields(b) {
		switch f.number {
		case 1:
			dimensions.data = d.appendNumbers(dimensions.data, f, protowire.VarintType)
		case 2:
			t.typ = elementType(f.integer())
		case 4:
			t.data = d.appendNumbers(t.data, f, protowire.Fixed32Type)
		case 5, 7:
			t.data = d.appendNumbers(t.data, f, protowire.VarintType)
		case 6:
			d.countConstants(1)
			t.data = append(t.data, d.intern(f))
		case 8:
			name = f.text()
		case 9:
			raw = f.bytes
		case 10:
			t.data = d.appendNumbers(t.data, f, protowire.Fixed64Type)
		case 13:
			fail("the model keeps its weights in another file; save it without external data (in PyTorch, external_data=False)")
		}
	}
	t.typ.check()
	t.shape = dimensions.integers()
	if len(raw) > 0 {
		t.data = d.raw(t.typ, raw)
	}
	if size(t.shape) != len(t.data) {
		fail("tensor %.80q has %d values for shape %v", name, len(t.data), t.shape)
	}
	return name, t
}

func (d *file) raw(typ elementType, b []byte) []float64 {
	width, read := 1, func(b []byte) float64 { return float64(b[0]) }
	switch typ {
	case typeFloat:
		width, read = 4, func(b []byte) float64 { return float64(math.Float32frombits(binary.LittleEndian.Uint32(b))) }
	case typeDouble:
		width, read = 8, func(b []byte) float64 { return math.Float64frombits(binary.LittleEndian.Uint64(b)) }
	case typeInt8:
		read = func(b []byte) float64 { return float64(int8(b[0])) }
	case typeInt32:
		width, read = 4, func(b []byte) float64 { return float64(int32(binary.LittleEndian.Uint32(b))) }
	case typeInt64:
		width, read = 8, func(b []byte) float64 { return float64(int64(binary.LittleEndian.Uint64(b))) }
	}
	if typ == typeString || len(b)%width != 0 {
		fail("invalid raw data in a tensor")
	}
	d.countConstants(len(b) / width)
	data := make([]float64, len(b)/width)
	for i := range data {
		data[i] = read(b[i*width:])
	}
	return data
}
