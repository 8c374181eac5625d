package tables

import (
	"encoding/json"
	"math"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/jackc/pgx/v5/pgtype"

	"github.com/sluice-iot/sluice/internal/features/views"
)

// column is a column as the database has it.
type column struct {
	name     string
	oid      uint32
	modifier int32  // the length or precision; negative for none
	typeName string // without the modifier
	required bool   // not null, and without a default
}

// modifierHeader is added to each length and precision in pg_attribute.
const modifierHeader = 4

func (c *column) isText() bool {
	return c.oid == pgtype.TextOID || c.oid == pgtype.VarcharOID || c.oid == pgtype.BPCharOID
}

func (c *column) isTime() bool { return c.oid == pgtype.TimestamptzOID || c.oid == pgtype.TimestampOID }

// holdsValues reports whether any reading can fit.
func (c *column) holdsValues() bool { return c.fit(1.0) != nil || c.fit(0.0) != nil }

// fit converts a string, bool or float64 to the type of the column. It returns nil if that would change its meaning.
func (c *column) fit(v any) any {
	if c.isText() {
		return c.fitText(v)
	}
	switch x := v.(type) {
	case float64:
		if c.oid == pgtype.Float8OID {
			return v
		}
		return c.fitNumber(x)
	case bool:
		if x {
			return c.fitNumber(1)
		}
		return c.fitNumber(0)
	case string:
		if number, err := strconv.ParseFloat(x, 64); err == nil && math.Abs(number) < 1<<53 && !strings.ContainsAny(x, "xX") {
			return c.fitNumber(number)
		}
		if c.oid == pgtype.BoolOID && (x == "true" || x == "false") {
			return x == "true"
		}
	}
	return nil
}

func (c *column) fitText(v any) any {
	text, ok := v.(string)
	if !ok {
		encoded, _ := json.Marshal(v) // readings are finite
		text = string(encoded)
	}
	if c.modifier >= 0 && utf8.RuneCountInString(text) > int(c.modifier-modifierHeader) {
		return nil
	}
	return text
}

var integerBits = map[uint32]int{pgtype.Int2OID: 16, pgtype.Int4OID: 32, pgtype.Int8OID: 64}

func (c *column) fitNumber(x float64) any {
	switch c.oid {
	case pgtype.Float8OID:
		return x
	case pgtype.Float4OID:
		if math.Abs(x) <= math.MaxFloat32 {
			return float32(x)
		}
	case pgtype.Int2OID, pgtype.Int4OID, pgtype.Int8OID:
		if limit := math.Ldexp(1, integerBits[c.oid]-1); x == math.Trunc(x) && x >= -limit && x < limit {
			return int64(x)
		}
	case pgtype.NumericOID:
		if c.modifier < 0 || c.hasDigitsFor(x) {
			return x
		}
	case pgtype.BoolOID:
		if x == 0 || x == 1 {
			return x == 1
		}
	}
	return nil
}

// hasDigitsFor reports whether a number fits numeric(precision, scale) after rounding. The scale has 11 bits and a sign.
func (c *column) hasDigitsFor(x float64) bool {
	modifier := int(c.modifier - modifierHeader)
	precision := modifier >> 16
	scale := (modifier&0x7ff ^ 1024) - 1024
	return math.Round(math.Abs(x)*math.Pow10(scale)) < math.Pow10(precision)
}

// sqlTypes are the types of new columns.
var sqlTypes = map[string]string{views.Number: "double precision", views.Boolean: "boolean", views.Text: "text"}

func typeOf(v any) string {
	switch v.(type) {
	case string:
		return views.Text
	case bool:
		return views.Boolean
	}
	return views.Number
}
