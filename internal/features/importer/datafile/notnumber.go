package datafile

import (
	"bytes"

	"golang.org/x/text/transform"
)

// Python writes NaN, Infinity and -Infinity into JSON, which has no such numbers. They become null.

// withoutNaN is a text of JSON without them, or the text itself if it has none.
func withoutNaN(text []byte) []byte {
	if !bytes.Contains(text, []byte("NaN")) && !bytes.Contains(text, []byte("Infinity")) {
		return text
	}
	out, _, err := transform.Bytes(&nanToNull{}, text)
	if err != nil {
		return text
	}
	return out
}

// nanToNull does the same as a stream passes.
type nanToNull struct{ quoted, escaped bool }

// Reset implements transform.Transformer.
func (n *nanToNull) Reset() { *n = nanToNull{} }

// Transform implements transform.Transformer. Outside of strings, JSON has neither N nor I.
func (n *nanToNull) Transform(dst, src []byte, atEOF bool) (nDst, nSrc int, err error) {
	for nSrc < len(src) {
		c := src[nSrc]
		if !n.quoted && (c == 'N' || c == 'I' || c == '-') {
			word := map[byte]string{'N': "NaN", 'I': "Infinity", '-': "-Infinity"}[c]
			rest := src[nSrc:]
			if len(rest) < len(word) && !atEOF && bytes.HasPrefix([]byte(word), rest) {
				return nDst, nSrc, transform.ErrShortSrc
			}
			if bytes.HasPrefix(rest, []byte(word)) {
				if len(dst)-nDst < len("null") {
					return nDst, nSrc, transform.ErrShortDst
				}
				nDst += copy(dst[nDst:], "null")
				nSrc += len(word)
				continue
			}
		}
		if nDst == len(dst) {
			return nDst, nSrc, transform.ErrShortDst
		}
		switch {
		case n.escaped:
			n.escaped = false
		case c == '\\':
			n.escaped = n.quoted
		case c == '"':
			n.quoted = !n.quoted
		}
		dst[nDst] = c
		nDst, nSrc = nDst+1, nSrc+1
	}
	return nDst, nSrc, nil
}
