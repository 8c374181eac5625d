package modbus

import (
	"golang.org/x/text/encoding"

	"cmp"
	"fmt"
	"math/big"
	"strconv"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/internal/edge"
	"github.com/sluice-iot/sluice/internal/edge/fieldbus"
)

type table string

const (
	coils            table = "coil"
	discreteInputs   table = "discrete"
	inputRegisters   table = "input"
	holdingRegisters table = "holding"
)

func (t table) hasBits() bool { return t == coils || t == discreteInputs }

// modiconTables is keyed by the first digit of a Modicon number.
var modiconTables = map[byte]table{'0': coils, '1': discreteInputs, '3': inputRegisters, '4': holdingRegisters}

type kind uint8

const (
	kindUnsigned kind = iota
	kindSigned
	kindFloat
	kindBool
	kindString
	kindBits
)

type dataType struct {
	kind kind
	size int // in addresses
}

var dataTypes = map[string]dataType{
	"uint16": {kindUnsigned, 1}, "uint32": {kindUnsigned, 2}, "uint64": {kindUnsigned, 4},
	"int16": {kindSigned, 1}, "int32": {kindSigned, 2}, "int64": {kindSigned, 4},
	"float32": {kindFloat, 2}, "float64": {kindFloat, 4}, "bool": {kindBool, 1}, "string": {kindString, 1},
}

// point is a validated Sensor with its state.
type point struct {
	name, unit, subject string
	table               table
	address             int
	dataType
	encoding      encoding.Encoding // of a string; nil is UTF-8
	order         []uint8           // position in the big-endian value of each received byte
	mask          uint64            // of a boolean or a bit range
	scale, offset *big.Rat          // both nil without a conversion
	quotient      bool              // the scale was written as one
	invalid       *uint64           // bit pattern
	factor        *point            // has the power of ten
	reach         int               // address of the last point that should share its request
	limits        *fieldbus.Limits  // nil: read-only

	stored       outcome   // of the last poll that reached the queue
	rejected     bool      // the last response was an exception, or its own request timed out
	raw          []byte    // from the current poll
	timedOut     bool      // the last request that included it got no response
	ignoredUntil time.Time // set if the unit answers other requests, but not this one
	ignoredFor   time.Duration
}

type outcome uint8

const (
	outcomeNone outcome = iota
	outcomeGood
	outcomeBad
)

func (s Sensor) compile(errs *edge.FieldErrors, path string) *point {
	p := &point{name: s.Name, unit: s.Unit, limits: s.Write}
	fieldbus.CheckUnit(errs, path+".unit", s.Unit)
	p.table, p.address = s.locate(errs, path)
	if !p.setType(errs, path, s) {
		return p
	}
	if p.address+p.size > 1<<16 {
		errs.Addf(path, "extends beyond the last address, 65535")
	}
	if p.order = byteOrder(s.ByteOrder, p.dataType); p.order == nil {
		errs.Addf(path+".byte_order", "is %q, but must be ABCD, CDAB, BADC, DCBA, or have one letter for each byte", s.ByteOrder)
	}
	if s.Invalid != "" {
		bits, ok := s.Invalid.pattern(p.dataType)
		if p.invalid = &bits; !ok || p.table.hasBits() {
			errs.Addf(path+".invalid", "%q is not a raw number of this sensor's type", s.Invalid)
		}
	}
	p.setConversion(errs, path, s)
	if s.Bits != "" {
		p.setBits(errs, path, s.Bits)
	}
	var err error
	if p.encoding, err = encodingNamed(s.Encoding); err != nil {
		errs.Addf(path+".encoding", "%v", err)
	}
	s.Write.Validate(errs, path+".write")
	if s.Write != nil && (p.table == inputRegisters || p.table == discreteInputs || p.kind == kindString || s.Bit != "" || s.Bits != "") {
		errs.Addf(path+".write", "applies only to coils, and to numbers that fill their holding registers")
	}
	return p
}

func (p *point) setBits(errs *edge.FieldErrors, path, text string) {
	from, to, isRange := strings.Cut(strings.NewReplacer("..", "-", ":", "-", " ", "").Replace(text), "-")
	if !isRange {
		to = from
	}
	a, validFrom := Literal(from).unsigned(8)
	b, validTo := Literal(to).unsigned(8)
	if !validFrom || !validTo || int(max(a, b)) >= 16*p.size || p.kind > kindSigned {
		errs.Addf(path+".bits", "needs an integer type without bit, and must be a range within 0-%d", 16*p.size-1)
	}
	p.kind, p.mask = kindBits, 2<<max(a, b)-1<<min(a, b)
}

func (s Sensor) locate(errs *edge.FieldErrors, path string) (table, int) {
	if s.Register != "" {
		t, address, ok := parseModicon(string(s.Register))
		if s.Table != "" || s.Address != "" {
			errs.Addf(path+".register", "cannot be combined with table or address")
		} else if !ok {
			errs.Addf(path+".register", "is %q, but must have 5 or 6 digits and count from 00001 (coil), 10001 (discrete), "+
				"30001 (input) or 40001 (holding); otherwise use table and address", s.Register)
		}
		return t, address
	}
	t := table(strings.ToLower(s.Table))
	address, ok := s.Address.unsigned(16)
	switch {
	case s.Table == "" || s.Address == "":
		errs.Addf(path, "needs either register (such as 40001), or table and address (such as holding and 0)")
	case !t.hasBits() && t != inputRegisters && t != holdingRegisters:
		errs.Addf(path+".table", "is %q, but must be coil, discrete, input or holding", s.Table)
	case !ok:
		errs.Addf(path+".address", "is %q, but must be from 0 to 65535 or 0xFFFF; for numbers such as 400001, use register", s.Address)
	}
	return t, int(address)
}

func parseModicon(number string) (t table, address int, ok bool) {
	if len(number) != 5 && len(number) != 6 {
		return "", 0, false
	}
	t, ok = modiconTables[number[0]]
	n, err := strconv.ParseUint(number[1:], 10, 32)
	if !ok || err != nil || n < 1 || n > 1<<16 {
		return "", 0, false
	}
	return t, int(n) - 1, true
}

func (p *point) setType(errs *edge.FieldErrors, path string, s Sensor) (ok bool) {
	name := "uint16"
	if p.table.hasBits() {
		name = "bool"
	}
	p.dataType, ok = dataTypes[cmp.Or(strings.ToLower(s.Type), name)]
	switch {
	case !ok:
		errs.Addf(path+".type", "is %q, but must be bool, int16, uint16, int32, uint32, int64, uint64, float32, float64 or string", s.Type)
	case p.table.hasBits() && (p.kind != kindBool || s.Bit != ""):
		errs.Addf(path, "a coil or discrete input is a single bit: remove type and bit")
	case p.kind == kindString && (s.Length < 1 || s.Length > registersMax):
		errs.Addf(path+".length", "must be the number of registers of the string, from 1 to %d", registersMax)
	case p.kind != kindString && s.Length != 0:
		errs.Addf(path+".length", "applies only to strings")
	default:
		p.size = max(p.size, s.Length)
		return true
	}
	return false
}

func (p *point) setConversion(errs *edge.FieldErrors, path string, s Sensor) {
	p.mask = 0xffff
	if s.Bit != "" {
		bit, ok := s.Bit.unsigned(8)
		if !ok || int(bit) >= 16*p.size || p.kind == kindFloat || p.kind == kindString {
			errs.Addf(path+".bit", "needs an integer type, and must be from 0 to %d", 16*p.size-1)
		}
		p.kind, p.mask = kindBool, 1<<bit
	}
	if s.Scale == "" && s.Offset == "" && s.ScaleFactor == "" {
		return
	}
	if p.kind == kindBool || p.kind == kindString {
		errs.Addf(path, "scale and offset apply only to numbers")
	}
	p.quotient = strings.Contains(string(s.Scale), "/")
	if p.scale = cmp.Or(s.Scale, "1").rational(); p.scale == nil || p.scale.Sign() == 0 {
		errs.Addf(path+".scale", "is %q, but must be a number other than 0, such as 0.1 or 100/27648", s.Scale)
	}
	if p.offset = cmp.Or(s.Offset, "0").rational(); p.offset == nil {
		errs.Addf(path+".offset", "is %q, but must be a number such as -273.15", s.Offset)
	}
}

// addressHint suggests the usual causes of an illegal address.
func (p *point) addressHint() string {
	if t, _, ok := parseModicon(strconv.Itoa(p.address)); ok && t == p.table {
		return fmt.Sprintf(`if the manual uses Modicon numbers, write "register: %d" instead of table and address`, p.address)
	}
	return "check the table, and whether the manual counts from 0 or 1"
}
