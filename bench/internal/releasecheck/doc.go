// Package releasecheck compares the behaviour of two releases. It has only tests: `make release-check` compares the working
// tree with the previous release, in three parts.
//
//   - new: each binary runs a new cluster and the steps of testdata/scenario.sh on the reference fleet.
//   - upgraded: two closed clusters with PostgreSQL and a receiver begin on the earlier release, and run testdata/upgrade.sh.
//     One is upgraded on the way. Its operator changes a setting only if `sluice cluster upgrade check` names it.
//   - chart: both charts render each file of testdata/values. testdata/chart.jq selects the fields to compare.
//
// The exit code and standard output of each step must agree. As in docs/reference/compatibility.md, JSON may gain fields, and
// messages and tables are not compared. Numbers are compared to nine digits, and times of the run itself are masked.
//
// testdata/differences/COMMIT.txt lists each accepted difference from that release exactly, with one of two reasons:
//
//   - "addition:" says why existing programs are unaffected. Its entry can only add lines.
//   - "correction:" says why the earlier result was wrong. Admitting a client or sending a command against the stated rules is
//     a wrong result.
//
// An upgrade note is no reason. A failure prints the entry to add, and an entry that no longer applies fails too.
//
// A step must wait for conditions, and print nothing that depends on timing. `make release-check BEFORE=HEAD` checks that.
//
// # The previous release's tests
//
// `make release-suite` compiles package e2e of the previous release from the history, and runs it against the new nodes, command
// line and edge agent. The tests, their Go client and their Python client are unchanged; only the file that builds the
// executables is replaced. ONLY is a filter as for `go test -run`. A plain `go test`, as in CI, runs the part named by shortSuite.
//
// If a test fails, restore the behaviour, or list the test or subtest in
// testdata/differences/tests/COMMIT.txt with one of the reasons above, or one of these:
//
//   - "version:" the test depends on the version or the feature level.
//   - "message:" the test depends on the text of a message or the layout of a table.
//
// The tests use the tools of `make test-deps`, the release's own npm packages and the recordings of the working tree.
//
// Each further line of an entry is a text that the failure must print. An entry whose test passes fails too. The output of a test
// does not tell errors from logs, so a second failure in a listed test can go unnoticed: list the narrowest subtest.
package releasecheck
