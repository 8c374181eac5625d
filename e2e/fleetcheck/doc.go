// Package fleetcheck asks a cluster about the reference fleet during ingest, and compares its answers with those of package
// reference. It has only tests: `make fleet` runs one fleet of any size, and `make test-all` a small one on both stores.
//
// To add a check, add an entry to one of these lists:
//
//   - cookbookAnswers, for a heading of docs/guides/cookbook.md;
//   - consoleChecks, for a page of the console;
//   - queryChecks, for any other command.
//
// A short test fails if a cookbook question or a page has no check. Objects that a check needs belong in setupScript, and
// new kinds of untidiness in package reference. Derive expectations from the fleet, never from Sluice's output.
//
// The last part, "Alert storm", kills nodes and the database that the test has started.
//
// The reported CPU time is that of all nodes and of the script, including tools such as pandas.
// It includes ingest, whose cost has a row of its own, and
// excludes the database. Memory is the resident size of the largest node.
package fleetcheck
