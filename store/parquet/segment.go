package parquet

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/sluice-iot/sluice/store"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	suffixFile    = ".parquet"
	suffixExpired = ".expired" // in place of suffixFile: the range is done, its rows are gone by retention
	suffixTemp    = ".tmp"     // after suffixFile: being written, or left by a crash
	suffixDamaged = ".damaged" // after suffixFile: set aside, kept for a person to look at
)

// dirName is the folder of a shard inside the store's directory.
func dirName(shard telemetry.ShardID) string { return fmt.Sprintf("shard-%03d", uint32(shard)) }

// fileName names a segment by the first and the last log index in it.
func fileName(r store.Range) string { return fmt.Sprintf("%016x-%016x%s", r.From+1, r.To, suffixFile) }

func parseDirName(name string) (telemetry.ShardID, bool) {
	digits, ok := strings.CutPrefix(name, "shard-")
	if !ok {
		return 0, false
	}
	n, err := strconv.ParseUint(digits, 10, 32)
	shard := telemetry.ShardID(n)
	return shard, err == nil && dirName(shard) == name
}

// expiredName names the record of an expired range.
func expiredName(r store.Range) string {
	return strings.TrimSuffix(fileName(r), suffixFile) + suffixExpired
}

// parseExpiredName is the inverse of expiredName.
func parseExpiredName(name string) (store.Range, bool) {
	stem, ok := strings.CutSuffix(name, suffixExpired)
	if !ok {
		return store.Range{}, false
	}
	return parseFileName(stem + suffixFile)
}

func parseFileName(name string) (store.Range, bool) {
	stem, ok := strings.CutSuffix(name, suffixFile)
	if !ok || len(stem) != 33 || stem[16] != '-' {
		return store.Range{}, false
	}
	first, err1 := strconv.ParseUint(stem[:16], 16, 64)
	last, err2 := strconv.ParseUint(stem[17:], 16, 64)
	if err1 != nil || err2 != nil || first == 0 || first > last {
		return store.Range{}, false
	}
	r := store.Range{From: first - 1, To: last}
	return r, fileName(r) == name
}
