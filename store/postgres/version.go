package postgres

import "fmt"

// release is a version of TimescaleDB as major * 1000 + minor; 0 where it is not installed.
type release int

const (
	// releaseBatches has buckets_per_batch, and compression_settings.compress_relid.
	releaseBatches release = 2019
	// releaseSplit is the first on which split_chunk has been tested.
	releaseSplit release = 2023
	// releaseDeleteAfterCompression is the first in which compress_truncate_behaviour =
	// truncate_or_delete does not show rows twice to older snapshots.
	releaseDeleteAfterCompression release = 2027
	// releaseSkipInvalidation has timescaledb.skip_cagg_invalidation.
	releaseSkipInvalidation release = 2028
)

// columnarVersions have passed make test-database with columnar batches. Patch releases count, because
// several have fixed wrong results of compressed chunks.
var columnarVersions = []string{"2.28.3"}

const selectRelease = `select coalesce((select extversion from pg_extension where extname = 'timescaledb'), '')`

// parseRelease reads pg_extension.extversion. An unknown form counts as the oldest release.
func parseRelease(version string) release {
	if version == "" {
		return 0
	}
	var major, minor int
	if _, err := fmt.Sscanf(version, "%d.%d", &major, &minor); err != nil {
		return 1
	}
	return release(major*1000 + minor)
}
