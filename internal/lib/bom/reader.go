package bom

import (
	"bytes"
	"errors"
	"fmt"
	"io"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// InvalidError is the error of a text that is not UTF-8, and has neither a mark nor a declared encoding.
type InvalidError struct{ Line int64 }

func (e *InvalidError) Error() string {
	return fmt.Sprintf("line %d is not UTF-8: name the file's encoding, as in --encoding windows-1252", e.Line)
}

// NewReader returns a text as UTF-8 without its mark. A mark overrides the declared encoding, which is nil for UTF-8.
func NewReader(r io.Reader, declared encoding.Encoding) io.Reader {
	if declared != nil {
		return transform.NewReader(r, unicode.BOMOverride(declared.NewDecoder()))
	}
	return &lineCounter{text: transform.NewReader(r, transform.Chain(unicode.BOMOverride(transform.Nop), encoding.UTF8Validator))}
}

type lineCounter struct {
	text  io.Reader
	lines int64
}

func (c *lineCounter) Read(p []byte) (int, error) {
	n, err := c.text.Read(p)
	c.lines += int64(bytes.Count(p[:n], []byte{'\n'}))
	if errors.Is(err, encoding.ErrInvalidUTF8) {
		err = &InvalidError{c.lines + 1}
	}
	return n, err
}
