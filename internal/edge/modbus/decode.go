package modbus

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math"
	"math/big"
	"strconv"
	"strings"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/htmlindex"

	"github.com/sluice-iot/sluice/internal/edge/fieldbus"
	"github.com/sluice-iot/sluice/internal/lib/bom"
	"github.com/sluice-iot/sluice/telemetry"
)

var (
	errInvalid   = errors.New("the device reports that it has no measurement")
	errNotFinite = errors.New("the value is NaN or infinite; if it always is, check type and byte_order")
)

// wordOrders are the byte orders that apply to values of any size.
var wordOrders = map[string]struct{ swapBytes, reverseWords bool }{
	"": {}, "ABCD": {}, "BADC": {true, false}, "CDAB": {false, true}, "DCBA": {true, true},
}

// byteOrder returns point.order, or nil if the name is invalid.
func byteOrder(name string, t dataType) []uint8 {
	name = strings.ToUpper(name)
	order := make([]uint8, 2*t.size)
	words, general := wordOrders[name]
	for i := range order {
		from := i
		if !general {
			if from = strings.IndexByte(name, 'A'+byte(i)); from < 0 || len(name) != len(order) {
				return nil
			}
		}
		if words.reverseWords && t.kind != kindString {
			from = 2*(t.size-1-i/2) + i%2
		}
		if words.swapBytes {
			from ^= 1
		}
		order[from] = uint8(i)
	}
	return order
}

// decode converts the registers at the start of data.
func (p *point) decode(data []byte) (fieldbus.Value, error) {
	var buf [2 * registersMax]byte
	ordered := buf[:len(p.order)]
	for i, to := range p.order {
		ordered[to] = data[i]
	}
	if p.kind == kindString {
		return p.decodeString(ordered)
	}
	var bits uint64
	for _, b := range ordered {
		bits = bits<<8 | uint64(b)
	}
	if p.invalid != nil && bits == *p.invalid {
		return fieldbus.Value{}, errInvalid
	}
	number := p.format(bits)
	scale, err := p.currentScale()
	if err != nil {
		return fieldbus.Value{}, err
	}
	if scale != nil && number != "null" {
		// Decimal arithmetic, rounded once: in float64, 3 * 0.1 is 0.30000000000000004.
		r, _ := new(big.Rat).SetString(number)
		f, _ := r.Add(r.Mul(r, scale), p.offset).Float64()
		number = telemetry.FloatJSON(f)
	}
	if number == "null" {
		return fieldbus.Value{}, errNotFinite
	}
	return fieldbus.Value{Data: number}, nil
}

// format returns the raw value in JSON, where NaN and infinities are null.
func (p *point) format(bits uint64) string {
	switch {
	case p.kind == kindBool:
		return strconv.FormatBool(bits&p.mask != 0)
	case p.kind == kindBits:
		return strconv.FormatUint((bits&p.mask)/(p.mask&-p.mask), 10) // the divisor is the lowest bit of the range
	case p.kind == kindUnsigned:
		return strconv.FormatUint(bits, 10)
	case p.kind == kindSigned:
		unused := 64 - 16*p.size
		return strconv.FormatInt(int64(bits<<unused)>>unused, 10)
	case p.size == 2:
		return telemetry.FloatJSON(telemetry.Float32Value(math.Float32frombits(uint32(bits))).Float64())
	}
	return telemetry.FloatJSON(math.Float64frombits(bits))
}

// decodeString also removes the padding.
func (p *point) decodeString(data []byte) (fieldbus.Value, error) {
	data, _, _ = bytes.Cut(data, []byte{0})
	text, err := io.ReadAll(bom.NewReader(bytes.NewReader(data), p.encoding))
	if err != nil {
		return fieldbus.Value{}, errors.New("the string is not UTF-8: set its encoding, such as windows-1252")
	}
	return fieldbus.Text(strings.TrimSpace(string(text))), nil
}

// encodingNamed returns nil for the empty name.
func encodingNamed(name string) (encoding.Encoding, error) {
	if name == "" {
		return nil, nil
	}
	e, err := htmlindex.Get(name)
	if err != nil {
		return nil, fmt.Errorf("unknown encoding %q: use a name like windows-1252 or gbk", name)
	}
	return e, nil
}
