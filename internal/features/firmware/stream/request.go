package stream

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/fxamacker/cbor/v2"
)

// The limits of AWS.
const (
	blockBytesMin  = 256
	blockBytesMax  = 128 << 10
	answerBytesMax = 128 << 10 // of all blocks that answer one request
	bitmapBytesMax = 12_288
	blocksMax      = 8 * bitmapBytesMax
	tokenBytesMax  = 64
)

// format is JSON or CBOR.
type format struct {
	invalid   string // code for what cannot be read
	unmarshal func([]byte, any) error
	marshal   func(any) ([]byte, error)
}

var formats = map[string]format{
	"json": {"InvalidJson", json.Unmarshal, json.Marshal},
	"cbor": {"InvalidCbor", cbor.Unmarshal, cbor.Marshal},
}

// rejection is the answer to a bad request.
type rejection struct {
	Code    string `json:"o"`
	Message string `json:"m"`
	Token   string `json:"c,omitempty"`
}

func reject(code, format string, args ...any) *rejection {
	return &rejection{Code: code, Message: fmt.Sprintf(format, args...)}
}

// absent is a number that a request does not have.
const absent = -1

// request is that for blocks; one for a description has only the token.
type request struct {
	token                               string
	version, file, size, offset, number int64
	bitmap                              []byte
}

// filler is what AWS's own library for C sends in CBOR where it means no bitmap: "1" in base64, as bytes.
const filler = "MQ=="

// parse returns the token even with a rejection, if that much can be read.
func parse(f format, payload []byte) (q request, no *rejection) {
	var members map[string]any
	if f.invalid == "InvalidJson" {
		payload = bytes.TrimRight(payload, "\x00 \r\n\t") // programs in C send the end of their string along
	}
	if len(payload) > 0 {
		if err := f.unmarshal(payload, &members); err != nil {
			return q, reject(f.invalid, "the request must be a map with string keys: %v", err)
		}
	}
	if token, given := members["c"]; given && token != nil {
		text, ok := token.(string)
		if !ok || len(text) > tokenBytesMax {
			return q, reject("InvalidRequest", "the client token c must be a string of at most %d bytes", tokenBytesMax)
		}
		q.token = text
	}
	for i, to := range []*int64{&q.version, &q.file, &q.size, &q.offset, &q.number} {
		name := "sflon"[i : i+1]
		var ok bool
		if *to, ok = whole(members[name]); !ok {
			code := map[string]string{"l": "BlockSizeOutOfBounds", "o": "OffsetOutOfBounds"}[name]
			if code == "" {
				code = "InvalidRequest"
			}
			return q, reject(code, "%s must be an integer from 0 to %d", name, math.MaxInt32)
		}
	}
	switch b := members["b"].(type) {
	case nil:
	case []byte:
		if string(b) != filler {
			q.bitmap = b
		}
	case string:
		var err error
		if q.bitmap, err = hex.DecodeString(strings.TrimPrefix(b, "0x")); err != nil {
			return q, reject("InvalidRequest", "the bitmap b must consist of pairs of hexadecimal digits")
		}
	default:
		return q, reject("InvalidRequest", "the bitmap b must be a string in JSON or a byte string in CBOR")
	}
	return q, nil
}

// whole reads a number, which may be text.
func whole(v any) (n int64, ok bool) {
	var f float64
	switch v := v.(type) {
	case nil:
		return absent, true
	case float64:
		f = v
	case uint64:
		f = float64(v)
	case string:
		n, err := strconv.ParseInt(v, 10, 32)
		return n, err == nil && n >= 0
	default:
		return 0, false
	}
	if f < 0 || f > math.MaxInt32 || f != math.Trunc(f) {
		return 0, false
	}
	return int64(f), true
}

// blocks lists those that answer a request for a file of some bytes.
func (q *request) blocks(fileBytes int64) (list []int64, no *rejection) {
	switch {
	case q.version != absent && q.version != version:
		return nil, reject("VersionMismatch", "the stream has version %d, not %d", version, q.version)
	case q.file == absent || q.size == absent:
		return nil, reject("InvalidRequest", "the file id f and the block size l are required")
	case q.file != fileID:
		return nil, reject("ResourceNotFound", "the stream has no file %d: its only file is %d", q.file, fileID)
	case q.size < blockBytesMin || q.size > blockBytesMax:
		return nil, reject("BlockSizeOutOfBounds", "invalid block size %d: must be %d to %d", q.size, blockBytesMin, blockBytesMax)
	case q.number > blocksMax:
		return nil, reject("BlockCountLimitExceeded", "%d blocks requested, the limit is %d", q.number, blocksMax)
	case len(q.bitmap) > bitmapBytesMax:
		return nil, reject("BlockBitmapLimitExceeded", "the bitmap is %d bytes, the limit is %d", len(q.bitmap), bitmapBytesMax)
	}
	first, all, most := max(q.offset, 0), (fileBytes+q.size-1)/q.size, answerBytesMax/q.size
	if first >= all {
		return nil, reject("OffsetOutOfBounds", "offset %d is out of range: the file has %d blocks of %d bytes", first, all, q.size)
	}
	if q.number > 0 {
		most = min(most, q.number)
	}
	if len(q.bitmap) > 0 {
		all = min(all, first+8*int64(len(q.bitmap)))
	}
	for i := first; i < all && int64(len(list)) < most; i++ {
		if bit := i - first; len(q.bitmap) == 0 || q.bitmap[bit/8]>>(bit%8)&1 != 0 {
			list = append(list, i)
		}
	}
	if len(list) == 0 {
		return nil, reject("InvalidRequest", "the bitmap selects no block of the file: its lowest bit is the block at the offset")
	}
	return list, nil
}
