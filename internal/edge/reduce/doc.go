// Package reduce drops readings by dead-band and downsampling, but keeps full resolution around anomalies.
//
// It never alters or invents a reading, so the readings that it holds back can be sent later without conflict. Its output
// depends only on its input and its snapshot. A Reducer is for one goroutine.
package reduce
