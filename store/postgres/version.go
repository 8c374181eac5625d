package postgres

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
)

// release is a version of TimescaleDB as major * 1000 + minor; 0 where it is not installed.
type release int

const (
	// releaseBatches has buckets_per_batch.
	releaseBatches release = 2019
	// releaseSplit is the first on which split_chunk has been tested.
	releaseSplit release = 2023
	// releaseDeleteAfterCompression is the first in which compress_truncate_behaviour =
	// truncate_or_delete does not show rows twice to older snapshots.
	releaseDeleteAfterCompression release = 2027
	// releaseSkipInvalidation has timescaledb.skip_cagg_invalidation.
	releaseSkipInvalidation release = 2028
	// releaseDirectCompression is the first to which Sluice writes compressed batches.
	releaseDirectCompression release = 2028
	// releaseMerge is the first on which merge_chunks has been tested. sluice_due_days has the same limit.
	releaseMerge release = 2028
	// releaseParallelExclusion is the first whose parallel workers read a hypertable that a subquery filters (timescale/timescaledb#10499).
	releaseParallelExclusion release = 2030
)

// testedVersions have passed make test-timescale, each for the later patch releases of its minor version too. The first is recommended.
var testedVersions = []string{"2.32.3", "2.29.2", "2.28.3"}

// oldestAcceptable follows the fixes of lost rows, overlapping batches and unchecked constraints in direct compression. See DESIGN.md.
const oldestAcceptable = "2.28.3"

// repeatsRows is the version in which a query with LIMIT can return a row twice (timescale/timescaledb#10592).
const repeatsRows = "2.30.0"

var exactVersion = regexp.MustCompile(`^(\d{1,4})\.(\d{1,4})\.(\d{1,4})(-[a-z0-9]+)?$`)

// numbersOf returns the major, minor and patch number of a version, or nil.
func numbersOf(version string) (numbers []int) {
	match := exactVersion.FindStringSubmatch(version)
	for i := 1; match != nil && i <= 3; i++ {
		n, _ := strconv.Atoi(match[i]) // it has only digits
		numbers = append(numbers, n)
	}
	return numbers
}

func atLeast(version, oldest string) bool {
	return slices.Compare(numbersOf(version), numbersOf(oldest)) >= 0
}

// isPatchOf reports whether a version is base, or a later patch release of its minor version.
func isPatchOf(version, base string) bool {
	return base != "" && atLeast(version, base) && parseRelease(version) == parseRelease(base)
}

// checkAcceptable refuses a version that an operator cannot accept.
func checkAcceptable(version string) error {
	switch {
	case numbersOf(version) == nil:
		return errors.New("must be one exact version, such as 2.30.2")
	case !atLeast(version, oldestAcceptable):
		return errors.New("versions before 2.28.3 can lose rows or return wrong results: update TimescaleDB")
	case version == repeatsRows:
		return errors.New("version 2.30.0 can repeat rows in queries: update TimescaleDB")
	}
	return nil
}

// IsTested reports whether a version of TimescaleDB has passed the tests of compressed batches.
func IsTested(version string) bool {
	return slices.ContainsFunc(testedVersions, func(tested string) bool { return isPatchOf(version, tested) })
}

// trusts reports whether a version may get compressed batches.
func (db *DB) trusts(version string) bool {
	checked := db.checkedVersion.Load()
	return IsTested(version) ||
		checked != nil && isPatchOf(version, *checked) || version == db.cfg.AcceptedVersion && checkAcceptable(version) == nil
}

// versionRemedy tells how to get compressed batches on a version that is not trusted.
func versionRemedy(version string) string {
	if checkAcceptable(version) != nil {
		return "update it to " + testedVersions[0]
	}
	return "run sluice database check with the configuration file of a node"
}

// failsJobs reports whether every scheduled job ends with an error (timescale/timescaledb#11015). server is server_version_num.
func failsJobs(version string, server int) bool {
	firstAffected := map[int]int{15: 20, 16: 16, 17: 12, 18: 7}[server/10000]
	fixed := slices.ContainsFunc([]string{"2.27.3", "2.28.4", "2.29.3", "2.30.3", "2.31.1"}, func(fix string) bool { return isPatchOf(version, fix) })
	return version != "" && firstAffected > 0 && server%10000 >= firstAffected && !fixed && !atLeast(version, "2.32.1")
}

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
