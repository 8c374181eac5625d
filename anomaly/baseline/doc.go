// Package baseline fits a multivariate detector to the healthy rows of a device or group, and names the sensors behind
// an abnormal row.
//
//	model, err := baseline.Train(sensors, runs)
//	...
//	if result := model.Score(lastRows); result.Score > 1 {
//		fmt.Println(result.Contributions[0])
//	}
//
// Each sensor is compared with its own mean and with a linear prediction from the other sensors, over a short and a long
// window, and must not freeze. Its limits come from cross-validation. DESIGN.md gives the reasons, FORMAT.md the encoding.
//
// A Model does not adapt and knows nothing of time: rows should be evenly spaced. It is immutable and safe for concurrent
// use. The package starts no goroutines and does no I/O.
package baseline
