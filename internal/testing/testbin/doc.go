// Package testbin builds the executables that tests run as child processes.
//
// A package that uses it wraps its tests in [Run]:
//
//	func TestMain(m *testing.M) { os.Exit(testbin.Run(m.Run)) }
//
// Under "go test -race" the executables are built with the race detector too,
// and a data race in any of them fails the package. Child processes must
// inherit the environment variable GORACE for that.
//
// A main package with a script "build.sh OUTPUT VERSION" is built by that script, as in a release.
//
// TEST_CHILD_GOMAXPROCS sets GOMAXPROCS for child processes only.
//
// [BinaryEnv] selects an existing executable.
//
// All functions except Run are safe for concurrent use.
package testbin
