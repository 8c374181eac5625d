// Package rehearsal runs the configuration of docs/getting-started/production.md with all its parts at once, injects faults,
// and compares the outcome with reference.Routine. It has only tests, which `make rehearsal` and its variants run.
// docs/guides/rehearsal.md describes the parameters and the checks.
//
// A rehearsal owns all processes, servers and databases that it uses, except the database server of DATABASE. The logs of
// its processes are kept beside the report.
//
// Anything that goes wrong while the fleet reports is an incident in the journal. A fault excuses only the incidents that it names,
// and only until the cluster has recovered. Expectations come from package reference, never from Sluice's output.
package rehearsal
