// Package lasting measures how well slow and lasting faults are found in real recordings.
//
// A corpus has recordings that are taken for healthy, and faults, each of which replaces one column of a recording from some row
// on. Every alert in an unchanged recording is a false alarm. A fault is found if an alert opens during it that the unchanged
// recording does not have within three rows.
//
// The package owns no goroutine or file.
package lasting
