package datafile

import (
	"fmt"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/htmlindex"
)

// windows1252 is what spreadsheets on Windows write in Western Europe and America as "CSV". Text that is no
// UTF-8 is taken for it unless something else is said.
const windows1252 = "windows-1252"

// decoderOf finds the encoding of cells; nil is UTF-8, and those that are turned as a whole.
func decoderOf(name string) (*encoding.Decoder, error) {
	name = strings.ToLower(name)
	if name == "" || name == "utf-16" || name == "utf-8" || name == "utf8" || wide[name] != nil {
		return nil, nil
	}
	e, err := htmlindex.Get(name)
	if err != nil {
		return nil, fmt.Errorf("unknown encoding %q: use a name like utf-8, windows-1252 or shift_jis", name)
	}
	return e.NewDecoder(), nil
}

// text is a cell as UTF-8.
func text(cell []byte, d *encoding.Decoder) string {
	if d == nil || ascii(cell) {
		return string(cell)
	}
	out, err := d.Bytes(cell)
	if err != nil {
		return string(cell) // what stays is refused as no UTF-8
	}
	return string(out)
}

func ascii(b []byte) bool {
	for _, c := range b {
		if c >= utf8.RuneSelf {
			return false
		}
	}
	return true
}
