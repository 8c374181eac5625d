package snapfile

import (
	"encoding/binary"
	"hash/crc64"
	"math"

	"golang.org/x/sys/cpu"
)

const foldBytes = 64

// updateCRC64 is crc64.Update by carry-less multiplication, which the standard library uses only for CRC-32.
func updateCRC64(crc uint64, data []byte) uint64 {
	if whole := len(data) &^ (foldBytes - 1); whole > foldBytes && cpu.X86.HasPCLMULQDQ {
		rest := [foldBytes]byte(data)
		binary.LittleEndian.PutUint64(rest[:], binary.LittleEndian.Uint64(data)^^crc)
		fold(&rest, data[foldBytes:whole])
		crc = crc64.Update(math.MaxUint64, ecma, rest[:])
		data = data[whole:]
	}
	return crc64.Update(crc, ecma, data)
}

// fold replaces rest by bytes that have the same remainder as rest followed by data, whose length is a positive multiple of
// foldBytes.
//
//go:noescape
func fold(rest *[foldBytes]byte, data []byte)
