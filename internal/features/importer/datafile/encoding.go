package datafile

import (
	"bytes"
	"fmt"
	"io"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/htmlindex"

	"github.com/sluice-iot/sluice/internal/lib/bom"
)

// encodingNamed returns nil for the empty name.
func encodingNamed(name string) (encoding.Encoding, error) {
	if name == "" {
		return nil, nil
	}
	e, err := htmlindex.Get(name)
	if err != nil {
		return nil, fmt.Errorf("unknown encoding %q: use a name like utf-8, windows-1252 or shift_jis", name)
	}
	return e, nil
}

// decoded returns a text as UTF-8.
func decoded(r io.Reader, name string) (io.Reader, error) {
	e, err := encodingNamed(name)
	return bom.NewReader(r, e), err
}

// refuseZeros takes the first line of a decoded text.
func refuseZeros(line []byte) error {
	if i := bytes.IndexByte(line, 0); i >= 0 {
		return fmt.Errorf("not a text file: byte %d is zero; for UTF-16 without a byte order mark, use --encoding utf-16le", i+1)
	}
	return nil
}
