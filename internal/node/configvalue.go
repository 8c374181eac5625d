package node

import (
	"fmt"
	"reflect"
	"strconv"
	"strings"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/duration"
)

// setValue reads what a variable or --set gives a key; lists are separated by commas. An error
// says why the text is no value of the type, in words that help whoever wrote it.
func setValue(v reflect.Value, text string) error {
	if v.Type() == reflect.TypeFor[time.Duration]() {
		d, err := duration.Parse(text)
		if err != nil {
			return fmt.Errorf("%s is not a valid duration: use a number with a unit, such as 500ms, 15m, 12h or 30d", harmless(text))
		}
		v.SetInt(int64(d))
		return nil
	}
	if text == "" {
		v.SetZero()
		return nil
	}
	switch v.Kind() {
	case reflect.Int, reflect.Uint64:
		n, err := strconv.ParseInt(text, 0, 64)
		if err != nil {
			return fmt.Errorf("%s is not a whole number: omit fractions and units (the unit is part of the key name)", harmless(text))
		}
		if v.CanInt() {
			v.SetInt(n)
		} else if n < 0 {
			return fmt.Errorf("%q must not be negative", text)
		} else {
			v.SetUint(uint64(n))
		}
	case reflect.Float64:
		x, err := strconv.ParseFloat(text, 64)
		if err != nil {
			return fmt.Errorf("%s is not a number", harmless(text))
		}
		v.SetFloat(x)
	case reflect.Bool:
		b, err := strconv.ParseBool(text)
		if err != nil {
			return fmt.Errorf("%s is neither true nor false", harmless(text))
		}
		v.SetBool(b)
	case reflect.Pointer: // a key whose absence differs from its zero value
		v.Set(reflect.New(v.Type().Elem()))
		return setValue(v.Elem(), text)
	case reflect.Slice:
		v.Set(reflect.ValueOf(strings.Split(text, ",")))
	default:
		v.SetString(text)
	}
	return nil
}

// harmless is a value that does not fit, for an error. A long one, and one with a colon or an @, may be a secret or a
// URL with a password that has got the wrong key.
func harmless(text string) string {
	if len(text) > 20 || strings.ContainsAny(text, ":@") {
		return "the value (redacted)"
	}
	return strconv.Quote(text)
}
