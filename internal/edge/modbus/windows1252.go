package modbus

import "unicode/utf8"

// windows1252 has the characters from 0x80 to 0x9F. All other bytes are their own code points.
var windows1252 = []rune("€\ufffd‚ƒ„…†‡ˆ‰Š‹Œ\ufffdŽ\ufffd\ufffd‘’“”•–—˜™š›œ\ufffdžŸ")

// fromWindows1252 replaces package charmap, which would add the tables of all its encodings to the agent.
func fromWindows1252(text []byte) (decoded []byte) {
	const first = 0x80
	for _, b := range text {
		r := rune(b)
		if i := int(b) - first; i >= 0 && i < len(windows1252) {
			r = windows1252[i]
		}
		decoded = utf8.AppendRune(decoded, r)
	}
	return decoded
}
