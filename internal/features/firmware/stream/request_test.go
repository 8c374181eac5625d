package stream

import (
	"encoding/hex"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
)

// ask tells the blocks that answer a request for a file of 100 blocks of 4096 bytes and one byte, or the code.
func ask(format string, payload []byte) string {
	q, no := parse(formats[format], payload)
	var list []int64
	if no == nil {
		list, no = q.blocks(100*4096 + 1)
	}
	if no != nil {
		return no.Code
	}
	return fmt.Sprint(list)
}

func TestRequestsInJSON(t *testing.T) {
	for payload, want := range map[string]string{
		`{"s": 1,"f": 0,"l": 256,"o": 0,"n": 1}` + "\x00":           "[0]",
		`{"f":0,"l":4096,"o":99,"n":5,"x":[]}`:                      "[99 100]",
		`{"f":"0","l":"65536"}`:                                     "[0 1]",
		`{"f":0,"l":50000,"n":9}`:                                   "[0 1]",
		`{"f":0,"l":256,"o":20,"n":32,"b":"130080"}`:                "[20 21 24 43]",
		`{"f":0,"l":256,"o":20,"n":2,"b":"0x130080"}`:               "[20 21]",
		`{"f":0,"l":4096,"o":100,"b":"fe"}`:                         "InvalidRequest",
		`{"f":0,"l":256,"b":"xyz"}`:                                 "InvalidRequest",
		`{"f":0,"l":256,"b":"` + strings.Repeat("ff", 12289) + `"}`: "BlockBitmapLimitExceeded",
		`{"f":0,"l":256,"n":98305}`:                                 "BlockCountLimitExceeded",
		`{"f":0,"l":255}`:                                           "BlockSizeOutOfBounds",
		`{"f":0,"l":131073}`:                                        "BlockSizeOutOfBounds",
		`{"f":0,"l":4096,"o":101}`:                                  "OffsetOutOfBounds",
		`{"f":0,"l":4096,"o":-1}`:                                   "OffsetOutOfBounds",
		`{"f":1,"l":4096}`:                                          "ResourceNotFound",
		`{"s":2,"f":0,"l":4096}`:                                    "VersionMismatch",
		`{"c":"` + strings.Repeat("c", 65) + `","f":0,"l":256}`:     "InvalidRequest",
		``:    "InvalidRequest",
		`[1]`: "InvalidJson",
	} {
		if got := ask("json", []byte(payload)); got != want {
			t.Errorf("%.70s: %s, want %s", payload, got, want)
		}
	}
}

// The requests of AWS's libraries for C: {"c":"rdy","f":0,"l":1024,"o":3,"b":BYTES,"n":3}.
const beforeBitmap, behindBitmap = "a6616363726479616600616c190400616f036162", "616e03"

func TestRequestsInCBOR(t *testing.T) {
	for payload, want := range map[string]string{
		beforeBitmap + "420901" + behindBitmap:     "[3 6 11]",
		beforeBitmap + "444d513d3d" + behindBitmap: "[3 4 5]",
		beforeBitmap: "InvalidCbor",
	} {
		b, _ := hex.DecodeString(payload)
		if got := ask("cbor", b); got != want {
			t.Errorf("%s: %s, want %s", payload, got, want)
		}
	}
}

func TestNoRequestLeavesTheFileOrTheLimit(t *testing.T) {
	rng := rand.New(rand.NewPCG(3, 3))
	inCBOR, _ := hex.DecodeString(beforeBitmap + "420901" + behindBitmap)
	answered := 0
	for format, seed := range map[string][]byte{"cbor": inCBOR, "json": []byte(`{"f":0,"l":25600,"o":12,"n":320,"b":"13ff80"}`)} {
		for range 20_000 {
			b, size := append([]byte{}, seed...), 1+rng.Int64N(1<<20)
			for range 1 + rng.IntN(3) {
				b[rng.IntN(len(b))] = [...]byte{byte(rng.Uint32()), '0' + byte(rng.IntN(10))}[rng.IntN(2)]
			}
			q, no := parse(formats[format], b)
			if no != nil {
				continue
			}
			if list, no := q.blocks(size); no == nil {
				if answered++; list[0] < 0 || list[len(list)-1]*q.size >= size || int64(len(list))*q.size > answerBytesMax {
					t.Fatalf("%q of %d bytes: %v", b, size, list)
				}
			}
		}
	}
	if answered < 1000 {
		t.Errorf("only %d requests were good", answered)
	}
}
