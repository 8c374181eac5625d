package opcua

import (
	"errors"
	"fmt"
	"reflect"
	"strings"
	"time"

	"github.com/gopcua/opcua/ua"

	"github.com/sluice-iot/sluice/internal/edge/fieldbus"
	"github.com/sluice-iot/sluice/telemetry"
)

// textBytesMax limits all strings of one value. They become attributes, of which a device can have 16 KiB.
const textBytesMax = 8 << 10

var (
	errNull = errors.New("the node has no value")
	// missing stands for null, NaN and the infinities.
	missing = fieldbus.Value{Data: "null"}
)

// convert returns a scalar, or the elements of an array in row-major order.
func convert(v *ua.Variant) ([]fieldbus.Value, error) {
	switch {
	case v.Value() == nil:
		return nil, errNull
	case v.Type() == ua.TypeIDExtensionObject:
		return nil, errors.New("structures are not supported; list the nodes of their members")
	case v.ArrayLength() > telemetry.ArrayMax:
		return nil, fmt.Errorf("the array has more than %d elements", telemetry.ArrayMax)
	}
	values, ok := flatten(nil, v.Value())
	if !ok {
		return nil, fmt.Errorf("type %s is not supported", strings.TrimPrefix(v.Type().String(), "TypeID"))
	}
	size := 0
	for _, value := range values {
		size += len(value.Data)
	}
	if size > textBytesMax {
		return nil, fmt.Errorf("the text is longer than %d bytes", textBytesMax)
	}
	return values, nil
}

func flatten(dst []fieldbus.Value, v any) (_ []fieldbus.Value, ok bool) {
	array := reflect.ValueOf(v)
	if _, isByteString := v.([]byte); isByteString || array.Kind() != reflect.Slice {
		value, ok := scalar(v)
		return append(dst, value), ok
	}
	for i := range array.Len() {
		if dst, ok = flatten(dst, array.Index(i).Interface()); !ok {
			return nil, false
		}
	}
	return dst, true
}

func scalar(v any) (fieldbus.Value, bool) {
	switch v := v.(type) {
	case bool, int8, int16, int32, int64, uint8, uint16, uint32, uint64:
		return fieldbus.Value{Data: fmt.Sprint(v)}, true
	case float32:
		return scalar(telemetry.Float32Value(v).Float64())
	case float64:
		return fieldbus.Value{Data: telemetry.FloatJSON(v)}, true
	case string:
		return fieldbus.Text(v), true
	case *ua.LocalizedText:
		return fieldbus.Text(v.Text), true
	case *ua.QualifiedName:
		return fieldbus.Text(v.Name), true
	case *ua.GUID:
		return fieldbus.Text(v.String()), true
	case ua.StatusCode:
		return fieldbus.Text(statusName(v)), true
	case time.Time:
		return fieldbus.Text(v.UTC().Format(time.RFC3339Nano)), true
	}
	return fieldbus.Value{}, false
}
