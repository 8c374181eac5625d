package fieldbus

import (
	"cmp"
	"strconv"
	"strings"
	"unicode"
)

// Names derives unique sensor names from a vendor's labels.
type Names map[string]int

// Add keeps the end of a long label, where the variables of one folder differ.
func (n Names) Add(label string) string {
	base := strings.Join(strings.FieldsFunc(label, func(r rune) bool { return !unicode.In(r, unicode.L, unicode.N, unicode.M) && r != '-' && r != '+' }), "_")
	base = cmp.Or(strings.ToValidUTF8(base[max(0, len(base)-nameBytesMax+8):], ""), "value")
	name := base
	for n[name] > 0 {
		n[base]++
		name = base + "_" + strconv.Itoa(n[base])
	}
	n[name]++
	return name
}

// PartID returns the device ID for a part of a list that has too many sensors for one device. Parts count from 0.
func PartID(device string, part int) string {
	if part == 0 {
		return device
	}
	return device + "-" + strconv.Itoa(part+1)
}
