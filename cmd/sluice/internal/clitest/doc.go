// Package clitest compares command output with golden files. Run the tests with -update to rewrite
// them.
package clitest
