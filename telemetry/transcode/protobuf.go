package transcode

import (
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/dynamicpb"
)

const (
	// protobufBytesMax bounds memory: two bytes can be a message, which takes about 200 when decoded.
	protobufBytesMax = 128 << 10
	depthMax         = 32
	// expandedBytesMax bounds the field names of the result, because omitted zeros take no space in the payload.
	expandedBytesMax = 2 << 20
	// fieldBytes is what a field adds to its name.
	fieldBytes = 8
)

// Schema is a set of Protobuf message types. It is safe for concurrent use.
type Schema struct{ files *protoregistry.Files }

// ParseSchema reads a serialized FileDescriptorSet.
func ParseSchema(descriptorSet []byte) (*Schema, error) {
	const remedy = "create it with protoc --include_imports --descriptor_set_out=FILE"
	var set descriptorpb.FileDescriptorSet
	if proto.Unmarshal(descriptorSet, &set) != nil || len(set.File) == 0 {
		return nil, errors.New("not a descriptor set: " + remedy)
	}
	files, err := protodesc.NewFiles(&set)
	if err != nil {
		return nil, fmt.Errorf("invalid descriptor set: %w: %s", err, remedy)
	}
	return &Schema{files}, nil
}

// Decoder returns the function that converts messages with a full name, such as acme.Report.
//
// It does not use protojson, which quotes 64-bit integers, varies its output on purpose, and accepts a message of another type.
func (s *Schema) Decoder(name string) (func(payload []byte) ([]byte, error), error) {
	found, _ := s.files.FindDescriptorByName(protoreflect.FullName(name)) // nil after an error
	descriptor, ok := found.(protoreflect.MessageDescriptor)
	if !ok {
		return nil, fmt.Errorf("the descriptor set has no message %q; it has %.300s", name, strings.Join(s.names(), ", "))
	}
	return func(payload []byte) ([]byte, error) {
		text, err := decodeProtobuf(descriptor, payload)
		if err != nil {
			return nil, fmt.Errorf("invalid Protobuf message %s: %w", name, err)
		}
		return text, nil
	}, nil
}

func (s *Schema) names() (names []string) {
	for file := range s.files.RangeFiles {
		for i := 0; i < file.Messages().Len() && file.Package() != wellKnownPackage; i++ {
			names = append(names, string(file.Messages().Get(i).FullName()))
		}
	}
	slices.Sort(names)
	return names
}

func decodeProtobuf(descriptor protoreflect.MessageDescriptor, payload []byte) ([]byte, error) {
	if len(payload) > protobufBytesMax {
		return nil, fmt.Errorf("%d bytes exceed the limit of %d", len(payload), protobufBytesMax)
	}
	m := dynamicpb.NewMessage(descriptor)
	options := proto.UnmarshalOptions{RecursionLimit: depthMax, Resolver: new(protoregistry.Types)}
	if err := options.Unmarshal(payload, m); err != nil {
		return nil, err
	}
	var c protobufConverter
	v := c.message(m)
	switch unknown := len(m.GetUnknown()); {
	case c.err != nil:
		return nil, c.err
	case unknown > 0 && unknown == len(payload): // all its readings would be zero
		return nil, errors.New("none of its fields is in the descriptor: it may have another type")
	}
	return json.Marshal(v)
}

type protobufConverter struct {
	bytes int
	err   error
}

// message includes the zeros that proto3 omits. A field with explicit presence is included only if it was sent.
func (c *protobufConverter) message(m protoreflect.Message) any {
	c.checkWireTypes(m)
	object := map[string]any{}
	fields := m.Descriptor().Fields()
	for i := 0; i < fields.Len() && c.err == nil; i++ {
		f := fields.Get(i)
		c.bytes += len(f.Name()) + fieldBytes
		if c.bytes > expandedBytesMax {
			c.err = errors.New("it has too many values: split it")
		}
		isText := f.Kind() == protoreflect.StringKind || f.Kind() == protoreflect.BytesKind
		if m.Has(f) || !f.HasPresence() && !isText && f.Cardinality() != protoreflect.Repeated {
			object[string(f.Name())] = c.field(f, m.Get(f))
		}
	}
	return unwrap(m.Descriptor().FullName(), object)
}

// checkWireTypes finds fields that were sent with another type. The library keeps them as unknown, so they would read as zero.
func (c *protobufConverter) checkWireTypes(m protoreflect.Message) {
	for rest := m.GetUnknown(); len(rest) > 0; {
		number, _, length := protowire.ConsumeField(rest)
		if length < 0 {
			return
		}
		if f := m.Descriptor().Fields().ByNumber(number); f != nil {
			c.err = fmt.Errorf("field %s is not encoded as %s: the device uses another definition", f.Name(), f.Kind())
			return
		}
		rest = rest[length:]
	}
}

func (c *protobufConverter) field(f protoreflect.FieldDescriptor, v protoreflect.Value) any {
	switch {
	case f.IsList():
		list := make([]any, v.List().Len())
		for i := range list {
			list[i] = c.single(f, v.List().Get(i))
		}
		return list
	case f.IsMap():
		object := map[string]any{}
		for key, value := range v.Map().Range {
			object[key.String()] = c.single(f.MapValue(), value)
		}
		return object
	}
	return c.single(f, v)
}

func (c *protobufConverter) single(f protoreflect.FieldDescriptor, v protoreflect.Value) any {
	switch f.Kind() {
	case protoreflect.MessageKind, protoreflect.GroupKind:
		return c.message(v.Message())
	case protoreflect.EnumKind:
		if named := f.Enum().Values().ByNumber(v.Enum()); named != nil {
			return named.Name()
		}
	case protoreflect.FloatKind, protoreflect.DoubleKind:
		if math.IsNaN(v.Float()) || math.IsInf(v.Float(), 0) {
			return nil
		}
	}
	return v.Interface()
}

const wellKnownPackage = "google.protobuf"

// unwrap replaces a well-known type with the value that it stands for.
func unwrap(name protoreflect.FullName, object map[string]any) any {
	if name.Parent() != wellKnownPackage {
		return object
	}
	seconds, _ := object["seconds"].(int64)
	nanos, _ := object["nanos"].(int32)
	switch {
	case name.Name() == "Timestamp":
		return time.Unix(seconds, int64(nanos)).UTC().Format(time.RFC3339Nano)
	case name.Name() == "Duration":
		return float64(seconds) + float64(nanos)/1e9
	case len(object) > 1 || name.Name() != "Struct" && !strings.HasSuffix(string(name), "Value"):
		return object
	}
	delete(object, "null_value")
	for _, only := range object {
		return only
	}
	return nil
}
