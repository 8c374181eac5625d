package parquet

import (
	"encoding/binary"
	"math/bits"

	"github.com/sluice-iot/sluice/telemetry"
)

// The library's encoder of dictionary numbers needs several passes over them. Pages that are known to consist of runs are
// written here.

// runRowsMin is the average length from which runs are smaller than packed numbers.
const runRowsMin = 8

// appendRun appends count times a number of so many bits, in Parquet's hybrid of run lengths and bit packing.
func appendRun(dst []byte, count int, number uint32, width int) []byte {
	dst = binary.AppendUvarint(dst, uint64(count)<<1)
	return binary.LittleEndian.AppendUint32(dst, number)[:len(dst)+(width+7)/8]
}

// appendDeviceRuns appends the page of the devices of rows, counted from first.
func appendDeviceRuns(dst []byte, rows []telemetry.Row, first uint32) []byte {
	width := bits.Len32(rows[len(rows)-1].Device - first)
	dst = append(dst, byte(width))
	for len(rows) > 0 {
		n, device := 1, rows[0].Device
		for n < len(rows) && rows[n].Device == device {
			n++
		}
		dst = appendRun(dst, n, device-first, width)
		rows = rows[n:]
	}
	return dst
}

// appendConstant appends a page of count times one number.
func appendConstant(dst []byte, count int, number uint32) []byte {
	width := bits.Len32(number)
	return appendRun(append(dst, byte(width)), count, number, width)
}
