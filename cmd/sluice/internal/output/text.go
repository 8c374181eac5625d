package output

import (
	"fmt"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Count writes a number with separators: 1,234,567.
func Count[T ~int | ~int64 | ~uint64](n T) string {
	s := strconv.FormatInt(int64(n), 10)
	sign := ""
	if strings.HasPrefix(s, "-") {
		sign, s = "-", s[1:]
	}
	for i := len(s) - 3; i > 0; i -= 3 {
		s = s[:i] + "," + s[i:]
	}
	return sign + s
}

// Joined joins two strings with a comma, unless one is empty.
func Joined(a, b string) string {
	if a == "" || b == "" {
		return a + b
	}
	return a + ", " + b
}

// DevicesInWords formats a number of devices: "1 device", "2,000 devices".
func DevicesInWords(n int) string {
	if n == 1 {
		return "1 device"
	}
	return Count(n) + " devices"
}

// Printable is a text of users for a terminal: quoted if it has characters that would do something there.
func Printable(s string) string {
	if utf8.ValidString(s) && strings.IndexFunc(s, func(r rune) bool { return !unicode.IsPrint(r) }) < 0 {
		return s
	}
	return strconv.Quote(s)
}

// excerptRunes keeps a table row on a wide terminal.
const excerptRunes = 60

// Excerpt is the beginning of a payload in one printable line.
func Excerpt(b []byte) string {
	if !utf8.Valid(b) {
		return fmt.Sprintf("%d bytes of binary data", len(b))
	}
	s := strings.Map(func(r rune) rune {
		if r < ' ' || r == 0x7f {
			return ' '
		}
		return r
	}, string(b))
	if utf8.RuneCountInString(s) > excerptRunes {
		return string([]rune(s)[:excerptRunes-3]) + "..."
	}
	return s
}

// Number is the shortest form that reads back to the same bits, without an
// exponent where a person would not write one.
func Number(f float64) string {
	if s := strconv.FormatFloat(f, 'f', -1, 64); len(s) <= 20 {
		return s
	}
	return strconv.FormatFloat(f, 'g', -1, 64)
}

// NamedMax is how many topics are named before they are deleted.
const NamedMax = 10

// Size writes bytes in binary units with three digits or so.
func Size(n int64) string {
	f := float64(n)
	for _, unit := range []string{"B", "KiB", "MiB", "GiB"} {
		if f < 1000 {
			if unit == "B" {
				return fmt.Sprintf("%d B", n)
			}
			return fmt.Sprintf("%.3g %s", f, unit)
		}
		f /= 1024
	}
	return fmt.Sprintf("%.4g TiB", f)
}
