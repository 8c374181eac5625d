//go:build !amd64

package snapfile

import "hash/crc64"

func updateCRC64(crc uint64, data []byte) uint64 { return crc64.Update(crc, ecma, data) }
