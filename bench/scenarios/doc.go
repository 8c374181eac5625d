// Package scenarios has the measurements of single components that sluice-bench runs. Each starts its own cluster, drives it
// with the load generators of package bench, and returns a result with a report.
//
// The scenarios that need load from another process start the running executable with the hidden commands hold and overload,
// so only sluice-bench can run them.
package scenarios
