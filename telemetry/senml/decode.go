package senml

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"strconv"

	"github.com/fxamacker/cbor/v2"

	"github.com/sluice-iot/sluice/telemetry"
)

// The media types of RFC 8428. Those of streams (SensML) hold the same records.
const (
	TypeJSON       = "application/senml+json"
	TypeCBOR       = "application/senml+cbor"
	TypeStreamJSON = "application/sensml+json"
	TypeStreamCBOR = "application/sensml+cbor"
)

// record has the fields of one record by their labels in JSON.
type record map[string]any

// JSON adds the measurements of a pack to b. device is the one that the topic names, or empty; received,
// in microseconds since the epoch, is the "now" of relative times. After an error, what was added is to
// be discarded.
func JSON(b *telemetry.Builder, device string, pack []byte, received int64) error {
	d := json.NewDecoder(bytes.NewReader(pack))
	d.UseNumber()
	var records []record
	if err := d.Decode(&records); err != nil {
		return fmt.Errorf("invalid SenML, expected an array of records: %w", err)
	}
	if _, err := d.Token(); !errors.Is(err, io.EOF) {
		return errors.New("invalid SenML: trailing data after the array of records")
	}
	return resolve(b, device, records, received)
}

// CBOR is JSON for the binary form.
func CBOR(b *telemetry.Builder, device string, pack []byte, received int64) error {
	var maps []map[any]any
	if err := cbor.Unmarshal(pack, &maps); err != nil {
		return fmt.Errorf("invalid SenML CBOR, expected an array of maps: %w", err)
	}
	records := make([]record, len(maps))
	for i, m := range maps {
		records[i] = make(record, len(m))
		for key, value := range m {
			label, err := labelOf(key)
			if err != nil {
				return fmt.Errorf("record %d: %w", i+1, err)
			}
			records[i][label] = value
		}
	}
	return resolve(b, device, records, received)
}

// labels are the fields that CBOR numbers, from -6 on.
var labels = [...]string{"bs", "bv", "bu", "bt", "bn", "bver", "n", "u", "v", "vs", "vb", "s", "t", "ut", "vd"}

const firstLabel = -6

func labelOf(key any) (string, error) {
	var n int64
	switch k := key.(type) {
	case string:
		return k, nil
	case int64:
		n = k
	case uint64:
		n = int64(min(k, math.MaxInt64))
	default:
		return "", fmt.Errorf("a label is a %T, not a number or a string", key)
	}
	if n < firstLabel || n >= int64(len(labels))+firstLabel {
		return "", fmt.Errorf("unknown label %d", n)
	}
	return labels[n-firstLabel], nil
}

// number takes what a pack has for a number. digits are as they were written, if that is known.
func number(v any) (f float64, digits []byte, ok bool) {
	switch v := v.(type) {
	case json.Number:
		f, err := v.Float64()
		return f, []byte(v), err == nil
	case int64:
		return float64(v), strconv.AppendInt(nil, v, 10), true
	case uint64:
		return float64(v), strconv.AppendUint(nil, v, 10), true
	case float64:
		if short := float32(v); float64(short) == v { // it was sent as one, or is as good as one
			return v, telemetry.Float32Value(short).AppendJSON(nil), true
		}
		return v, []byte(telemetry.FloatJSON(v)), true
	case cbor.Tag:
		return decimalFraction(v)
	}
	return 0, nil, false
}

// decimalFraction reads tag 4 of CBOR: an exponent of ten and a mantissa.
func decimalFraction(t cbor.Tag) (f float64, digits []byte, ok bool) {
	parts, _ := t.Content.([]any)
	if t.Number != 4 || len(parts) != 2 {
		return 0, nil, false
	}
	_, exponent, ok1 := number(parts[0])
	_, mantissa, ok2 := number(parts[1])
	if !ok1 || !ok2 {
		return 0, nil, false
	}
	digits = append(append(mantissa, 'e'), exponent...)
	if scale, err := strconv.Atoi(string(exponent)); err == nil && scale <= 0 && scale >= -18 {
		if m, err := strconv.ParseInt(string(mantissa), 10, 64); err == nil {
			digits = telemetry.AppendDecimal(nil, m, uint8(-scale))
		}
	}
	f, err := strconv.ParseFloat(string(digits), 64)
	return f, digits, err == nil
}

// data is the text of a binary value: base64 as in JSON.
func data(v any) (string, bool) {
	if b, ok := v.([]byte); ok {
		return base64.RawURLEncoding.EncodeToString(b), true
	}
	s, ok := v.(string)
	return s, ok
}
