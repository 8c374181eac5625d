package modbus

import (
	"math"
	"math/big"
	"strconv"
	"strings"

	"github.com/sluice-iot/sluice/internal/edge/fieldbus"
)

// Literal is a number as it was written. Manuals pad addresses with zeros, which must not be read as octal.
type Literal string

// unsigned parses a decimal or hexadecimal integer.
func (l Literal) unsigned(bits int) (uint64, bool) {
	base := 10
	digits, hex := strings.CutPrefix(strings.ToLower(string(l)), "0x")
	if hex {
		base = 16
	}
	n, err := strconv.ParseUint(digits, base, bits)
	return n, err == nil
}

// pattern returns the bits that represent the number in a type. A hexadecimal number is the pattern itself.
func (l Literal) pattern(t dataType) (uint64, bool) {
	bits := 16 * t.size
	f, err := strconv.ParseFloat(string(l), bits)
	switch {
	case t.kind == kindString:
		return 0, false
	case t.kind == kindFloat && err == nil && bits == 32:
		return uint64(math.Float32bits(float32(f))), true
	case t.kind == kindFloat && err == nil:
		return math.Float64bits(f), true
	case f < 0:
		n, err := strconv.ParseInt(string(l), 10, bits)
		return uint64(n) & (1<<bits - 1), err == nil
	}
	return l.unsigned(bits)
}

// rational parses a decimal number or a quotient of two. It returns nil if the number is invalid.
func (l Literal) rational() *big.Rat {
	dividend, divisor, isQuotient := strings.Cut(string(l), "/")
	if !isQuotient {
		divisor = "1"
	}
	a, b := fieldbus.Number(strings.TrimSpace(dividend)), fieldbus.Number(strings.TrimSpace(divisor))
	if a == nil || b == nil || b.Sign() == 0 {
		return nil
	}
	return a.Quo(a, b)
}
