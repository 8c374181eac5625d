// Package releasecheck compares the behaviour of two releases. It has only tests: `make release-check` compares the working
// tree with the previous release, in three parts.
//
//   - new: each binary runs a new cluster and the steps of testdata/scenario.sh on the reference fleet.
//   - upgraded: two closed clusters with PostgreSQL and a receiver begin on the previous release, and run testdata/upgrade.sh.
//     One is upgraded on the way.
//   - chart: both charts render each file of testdata/values. testdata/chart.jq selects the fields to compare.
//
// The exit code and standard output of each step must agree. As in docs/reference/compatibility.md, JSON may gain fields, and
// messages and tables are not compared. Numbers are compared to nine digits, and times of the run itself are masked.
//
// A step must wait for conditions, and print nothing that depends on timing. `make release-check BEFORE=HEAD` checks that.
//
// # Intended differences
//
// The changelog excuses a difference. Describe the change and its upgrade step in the newest section of CHANGELOG.md, with the
// changed name in backticks. Then add the entry that the failure prints to testdata/differences.txt, with that name:
//
//	## export columns
//	changelog: sluice export --attributes
//	- the line of the previous release
//	+ the line of this one
//
// The entry covers exactly these lines, so any other difference in the step still fails. So does an entry whose difference does
// not occur, or whose name is only in lines that the changelog of the previous release already had. Empty the file after a release.
package releasecheck
