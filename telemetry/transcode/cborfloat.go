package transcode

import (
	"encoding/binary"
	"math"
	"strconv"
)

// widenFloats rewrites the single-precision numbers of a well-formed item as the doubles with the same decimal digits, because
// the library decodes both to float64. It returns the payload itself if there are none.
func widenFloats(payload []byte) []byte {
	const single, double = 0xfa, 0xfb
	const byteString, textString = 2, 3
	var out []byte
	copied := 0
	for at := 0; at < len(payload); {
		head := payload[at]
		size, argument := 0, uint64(head&0x1f)
		if argument >= 24 && argument <= 27 {
			size, argument = 1<<(argument-24), 0
			for _, b := range payload[at+1 : at+1+size] {
				argument = argument<<8 | uint64(b)
			}
		} else if argument == 31 { // an indefinite length, or its end
			argument = 0
		}
		if head == single {
			digits := strconv.FormatFloat(float64(math.Float32frombits(uint32(argument))), 'g', -1, 32)
			wide, _ := strconv.ParseFloat(digits, 64) // it also reads NaN and Inf
			if narrow := float64(math.Float32frombits(uint32(argument))); narrow == math.Trunc(narrow) && math.Abs(narrow) < 1<<53 {
				wide = narrow // a counter keeps its last digits
			}
			out = append(append(out, payload[copied:at]...), double)
			out = binary.BigEndian.AppendUint64(out, math.Float64bits(wide))
			copied = at + 1 + size
		}
		at += 1 + size
		if major := head >> 5; major == byteString || major == textString {
			at += int(argument)
		}
	}
	if out == nil {
		return payload
	}
	return append(out, payload[copied:]...)
}
