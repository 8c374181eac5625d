package termsafe

import (
	"fmt"
	"io"
	"sync"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"
)

// Escape returns s escaped.
func Escape(s string) string {
	out, _ := appendEscaped(nil, []byte(s), true)
	return string(out)
}

// appendEscaped returns an incomplete character at the end of src as rest, unless src is final.
func appendEscaped(dst, src []byte, final bool) (out, rest []byte) {
	for len(src) > 0 {
		if c := src[0]; ' ' <= c && c <= '~' || c == '\n' || c == '\t' {
			dst, src = append(dst, c), src[1:]
			continue
		}
		if !final && !utf8.FullRune(src) {
			break
		}
		r, n := utf8.DecodeRune(src)
		switch {
		case r == utf8.RuneError && n == 1:
			dst = fmt.Appendf(dst, `\x%02x`, src[0])
		case unicode.In(r, unicode.Cc, unicode.Cf, unicode.Zl, unicode.Zp):
			for _, unit := range utf16.AppendRune(nil, r) {
				dst = fmt.Appendf(dst, `\u%04x`, unit)
			}
		default:
			dst = append(dst, src[:n]...)
		}
		src = src[n:]
	}
	return dst, src
}

// Writer escapes everything written to it. It is safe for concurrent use.
type Writer struct {
	mu      sync.Mutex
	w       io.Writer
	partial []byte // a character that the next write completes
	buf     []byte
}

// NewWriter returns a Writer that makes one write to w for each of its own.
func NewWriter(w io.Writer) *Writer { return &Writer{w: w} }

// Write implements io.Writer.
func (w *Writer) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	src := p
	if len(w.partial) > 0 {
		w.partial = append(w.partial, p...)
		src = w.partial
	}
	var rest []byte
	w.buf, rest = appendEscaped(w.buf[:0], src, false)
	w.partial = append(w.partial[:0], rest...)
	if _, err := w.w.Write(w.buf); err != nil {
		return 0, err
	}
	return len(p), nil
}
