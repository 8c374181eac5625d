// Package jobspec declares the specification and the status of a job.
// It has no state. The job service (package jobs) and API clients share it.
package jobspec
