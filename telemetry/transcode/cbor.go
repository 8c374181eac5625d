package transcode

import (
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"math/big"

	"github.com/fxamacker/cbor/v2"
)

// LooksLikeCBOR reports whether a payload begins with an array, map or tag. JSON never does.
func LooksLikeCBOR(payload []byte) bool {
	return len(payload) > 0 && payload[0] >= 0x80 && payload[0] < 0xe0
}

// CBOR converts one data item. The library limits it to 32 levels, and each array or map to 131,072 elements.
func CBOR(payload []byte) ([]byte, error) {
	var v any
	err := cbor.Wellformed(payload)
	if err == nil {
		err = cbor.Unmarshal(widenFloats(payload), &v)
	}
	if err != nil {
		return nil, fmt.Errorf("invalid CBOR: %w", err)
	}
	var c cborConverter
	text, err := json.Marshal(c.value(v))
	if c.ambiguous {
		return nil, errors.New("invalid CBOR: a map has the same key as a number and as a text")
	}
	if err != nil {
		return nil, fmt.Errorf("invalid CBOR: %w", err)
	}
	return text, nil
}

type cborConverter struct{ ambiguous bool }

// value converts the values that JSON lacks.
func (c *cborConverter) value(v any) any {
	switch v := v.(type) {
	case map[any]any:
		object := make(map[string]any, len(v))
		for key, member := range v {
			object[fmt.Sprint(key)] = c.value(member)
		}
		c.ambiguous = c.ambiguous || len(object) < len(v)
		return object
	case []any:
		for i := range v {
			v[i] = c.value(v[i])
		}
	case float64:
		if math.IsNaN(v) || math.IsInf(v, 0) {
			return nil
		}
	case big.Int:
		return &v
	case cbor.Tag:
		const decimalFraction = 4
		if pair, ok := v.Content.([]any); ok && len(pair) == 2 && v.Number == decimalFraction {
			return json.Number(fmt.Sprintf("%ve%v", c.value(pair[1]), pair[0]))
		}
		return c.value(v.Content)
	}
	return v
}
