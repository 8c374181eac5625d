// Package trained measures trained models for sluice-bench.
//
//   - [Run] compares the detector of "sluice model train" with a textbook Mahalanobis detector: on the Tennessee Eastman
//     process, and on real recordings with and without injected faults.
//   - [LifeExample] runs the remaining-life example in a Python process.
//
// The results are deterministic.
package trained
